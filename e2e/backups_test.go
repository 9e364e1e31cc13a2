package e2e

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

func TestBackupInS3AndDrill(t *testing.T) {
	sideBySide(t, short)
	store := s3test.New(t)
	store.Put("other.txt", "This file is not a backup.")
	runScripts(t, ownCluster(t, harness.Size{Servers: 1, Agents: 1}), testscript.Params{Files: []string{"testdata/s3.txtar"},
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, "AWS_ENDPOINT_URL="+store.Config.Endpoint, "AWS_REGION="+store.Config.Region,
				"AWS_CA_BUNDLE="+store.Config.CAFile, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret")
			return nil
		}})
}
