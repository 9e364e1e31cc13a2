package recovery_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/registry/imagebackup"
)

func TestBackupLocationOfEachRelease(t *testing.T) {
	restictest.Require(t)
	t.Parallel()
	releasedata.EachShop(t, func(t *testing.T, dir string) {
		choice := recovery.BackupChoice{Keys: releasedata.Read[encryption.Ring](t, dir, "server/keyring.json")}
		found, err := recovery.FindBackup(t.Context(), s3.Config{}, filepath.Join(dir, "location"), choice)
		testkit.Must(t, err)
		check := recovery.DataCheck{BackupChoice: choice, Address: found.Address, Volumes: true, Images: true,
			VerifyImages: imagebackup.Verify}
		checked, err := check.Run(t.Context(), found.Address)
		testkit.Must(t, err)

		var got []string
		for _, v := range checked.Volumes {
			got = append(got, fmt.Sprintf("%s/%s: dump %t, %d bytes%s", v.Namespace, v.Claim, v.Dump, v.Bytes, v.Problem))
		}
		got = append(got, fmt.Sprintf("%d of %d files of images%s", checked.Images.Intact, checked.Images.Files, checked.Images.Problem))
		want := []string{"default/dumped: dump true, 6 bytes", "shop/data: dump false, 24 bytes", "3 of 3 files of images"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}
