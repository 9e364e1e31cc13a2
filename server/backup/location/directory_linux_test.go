package location_test

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/consensus/disk/disktest"
)

func TestOnlySmallFilesUseTheReserveOfADisk(t *testing.T) {
	const large = 1 << 20
	const small = 64 << 10
	for _, test := range []struct {
		diskMiB int64
		size    int
		fits    bool
	}{{300, large, true}, {200, large, false}, {200, small, true}, {100, small, false}} {
		dir := open(t, s3.Config{}, disktest.Tmpfs(t, test.diskMiB<<20).Dir)
		err := dir.Write(t.Context(), "file", make([]byte, test.size))
		if (err == nil) != test.fits || err != nil && !strings.Contains(err.Error(), "is full") {
			t.Errorf("writing %d bytes to a disk of %d MiB returns %v", test.size, test.diskMiB, err)
		}
	}
}
