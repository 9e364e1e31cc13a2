package e2e

import (
	"compress/gzip"
	"encoding/base64"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// These describe testdata/upgrade-project.
const (
	upgradeProject         = "shop"
	upgradeProjectPort     = 8090
	upgradeProjectPassword = "kingfisher"
)

// startProject deploys a Compose project with the release's command, and sends requests to it. The function that it returns
// checks that the project has not noticed the upgrade, and that the next deploy takes its password out of the workloads.
func (u *upgrade) startProject(released string) (check func()) {
	t := u.t
	u.deployProject(released)
	pods, err := u.cluster.AwaitPods(within(t, bound), upgradeProject, "", 2, nil)
	testkit.Must(t, err)
	url := nodeURL(u.cluster.Agents()[0], upgradeProjectPort)
	_, err = harness.AwaitAnswers(within(t, bound), url, 1)
	testkit.Must(t, err)
	load := harness.StartLoadWithTimeout(5, bound, url)

	return func() {
		if report := load.Stop(); report.Failed > 0 {
			t.Errorf("requests to the project failed during the upgrade: %s", report)
		}
		checkSameLives(t, u.cluster, upgradeProject, "", harness.Lives(pods))

		u.deployProject(programs.Holt)
		readable := kubectl(t, u.cluster, "get", "-n", upgradeProject, "deployments,replicasets,configmaps", "-o", "yaml")
		readable += holt(t, "history", "--kubeconfig", u.cluster.Local.Kubeconfig(), "-n", upgradeProject, "-o", "json")
		if strings.Contains(withUnpackedReleases(t, readable), upgradeProjectPassword) {
			t.Errorf("the role view can read the password after the next deploy:\n%s", readable)
		}
		probed := kubectl(t, u.cluster, "exec", "-n", upgradeProject, "deployment/store", "--", "toolbox", "cat", "/data/password")
		if strings.TrimSpace(probed) != upgradeProjectPassword {
			t.Errorf("the health check got the argument %q", probed)
		}
	}
}

// withUnpackedReleases appends the content of all gzip streams that the text has in base64, which is how releases are saved.
func withUnpackedReleases(t *testing.T, text string) string {
	for _, encoded := range regexp.MustCompile(`H4sI[A-Za-z0-9+/=]+`).FindAllString(text, -1) {
		reader, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded)))
		testkit.Must(t, err)
		content, _ := io.ReadAll(reader) // the start of a stream that was cut off counts too
		text += string(content)
	}
	return text
}

func (u *upgrade) deployProject(program string) {
	u.t.Helper()
	u.run(program, "deploy", "--yes", "testdata/upgrade-project")
}

// backUpNote writes a note to the project's volume, and backs the volume up.
func (u *upgrade) backUpNote(program, note string) {
	u.t.Helper()
	kubectl(u.t, u.cluster, "exec", "-n", upgradeProject, "deployment/store", "--", "toolbox", "write", "/data/note", note)
	u.run(program, "volume", "backup", "data", "-n", upgradeProject)
}

// checkRestoredNote restores the newest backup of the project's volume into a new claim, which is named after the note.
func (u *upgrade) checkRestoredNote(program, note string) {
	t := u.t
	t.Helper()
	u.run(program, "volume", "restore", "data", "-n", upgradeProject, "--to", note)
	volume := kubectl(t, u.cluster, "get", "pvc", note, "-n", upgradeProject, "-o", "jsonpath={.spec.volumeName}")
	dir := kubectl(t, u.cluster, "get", "pv", volume, "-o", "jsonpath={.spec.local.path}")
	restored, err := os.ReadFile(filepath.Join(dir, "note"))
	testkit.Must(t, err)
	if strings.TrimSpace(string(restored)) != note {
		t.Errorf("the restored volume has the note %q, want %q", restored, note)
	}
}
