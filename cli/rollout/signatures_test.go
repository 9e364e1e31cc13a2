package rollout

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holt-project/holt/internal/upgrade/upgradetest"
)

func TestSignaturesAreCheckedBeforeTheFirstUpload(t *testing.T) {
	ours := upgradetest.NewSigner(t)
	other := upgradetest.NewSigner(t)
	binary := []byte("binary")
	path := filepath.Join(t.TempDir(), "holt")
	ours.WriteSigned(t, path, binary)
	for _, test := range []struct {
		hasKey, signature, says string
		upgrades                bool
	}{
		{"b", ours.Sign(binary), "server b: requires a signature by the key " + ours.Keys().String(), true},
		{"", ours.Sign(binary), "server b: has no key of its own", true},
		{"b", "", "server b requires the key " + ours.Keys().String() + ", but it has no signature", false},
		{"z", other.Sign(binary), "node z requires the key", false},
		{"c", ours.Sign(nil), "does not match", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, o := newCluster()
			c.signature = test.signature
			if test.hasKey != "" {
				c.members[test.hasKey].Keys = ours.Keys()
			}
			for arch, b := range o.Binaries {
				b.Path = path
				b.Signature = test.signature
				o.Binaries[arch] = b
			}
			var out strings.Builder
			err := Run(t.Context(), c, o, &out)
			fmt.Fprint(&out, err)
			uploaded := strings.Contains(out.String(), "uploading")
			if (err == nil) != test.upgrades || uploaded != test.upgrades || !strings.Contains(out.String(), test.says) {
				t.Errorf("want %q in:\n%s", test.says, &out)
			}
		})
	}
}
