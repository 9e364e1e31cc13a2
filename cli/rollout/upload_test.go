package rollout

import (
	"context"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/client"
)

// slowLink reads the upload to the server b at 1 MiB in 7 s. It opens the body twice, as a client does that changes its
// server after the first MiB. The check then takes 5 s.
type slowLink struct{ *cluster }

func (s slowLink) Do(ctx context.Context, r client.Request, out any) error {
	if r.Method != http.MethodPut || path.Base(r.Path) != "b" {
		return s.cluster.Do(ctx, r, out)
	}
	for _, mebibytes := range []int{1, 3} {
		body, err := r.Body.(func() (io.ReadCloser, error))()
		if err != nil {
			return err
		}
		defer body.Close()
		for range mebibytes {
			time.Sleep(7 * time.Second)
			if _, err := io.CopyN(io.Discard, body, 1<<20); err != nil {
				return err
			}
		}
	}
	time.Sleep(5 * time.Second)
	return s.cluster.Do(ctx, r, out)
}

func TestUploadsAreNamedAndSlowOnesShowProgress(t *testing.T) {
	file := filepath.Join(t.TempDir(), "holt")
	if err := os.WriteFile(file, make([]byte, 3<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c, o := newCluster()
		o.DryRun = true
		o.SkipNodes = []string{"y", "z"}
		o.Binaries["amd64"] = Binary{Path: file, Arch: "amd64", Sum: "for amd64", Size: 3 << 20}
		var out strings.Builder
		if err := Run(t.Context(), slowLink{c}, o, &out); err != nil {
			t.Fatal(err)
		}
		const want = `server a: uploading FILE (amd64, 3 MiB)
server a: has accepted the binary
server b: uploading FILE (amd64, 3 MiB)
server b: 0 of 3 MiB sent
server b: 1 of 3 MiB sent
server b: all sent; waiting for the machine to check the binary
server b: has accepted the binary
server c: uploading FILE (amd64, 3 MiB)
server c: has accepted the binary
node x: uploading FILE (amd64, 3 MiB)
node x: has accepted the binary
all checks passed: 4 to upgrade
`
		if got := strings.ReplaceAll(out.String(), file, "FILE"); got != want {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
	})
}
