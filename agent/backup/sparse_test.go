package backup

import (
	"os"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestSmallHolesSurviveARestore(t *testing.T) {
	f := newFixture(t, t.TempDir())
	content := make([]byte, 12*mib+100)
	for offset := 0; offset < 12*mib; offset += 128 << 10 {
		copy(content[offset:], randomBytes(blockSize))
	}
	f.write("data/dir/image", content)
	testkit.Must(t, os.Link(f.path("data/dir/image"), f.path("data/link")))
	dense := randomBytes(mib)
	f.write("data/dense", dense)

	f.mustRestore(f.mustBackUp("data")[0], "copy")
	f.wantContent("copy/dir/image", content)
	f.wantContent("copy/dense", dense)
	var stat syscall.Stat_t
	testkit.Must(t, syscall.Stat(f.path("copy/link"), &stat))
	if stat.Blocks*512 > mib || stat.Nlink != 2 || stat.Mode&0o777 != 0o644 {
		t.Errorf("the file takes %d bytes, and has %d links and the mode %o", stat.Blocks*512, stat.Nlink, stat.Mode)
	}
}
