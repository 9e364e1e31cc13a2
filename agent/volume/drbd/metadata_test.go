package drbd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/testkit"
)

// These scripts behave like create-md of two versions of drbd-utils. The fourth argument is the file.
var drbdmetaVersions = map[string]string{
	"9.15 lacks the option":  `case "$*" in *--initialize-bitmap*) echo "drbdmeta: unrecognized option" >&2; exit 20 ;; esac`,
	"9.29 writes the bitmap": `case "$*" in *--initialize-bitmap=skip*) ;; *) dd if=/dev/zero of="$4" bs=1M count=8 conv=notrunc ;; esac`,
}

func TestNewMetadataTakesOnlyItsReservedSpace(t *testing.T) {
	for version, behavior := range drbdmetaVersions {
		t.Run(version, func(t *testing.T) {
			dir := t.TempDir()
			script := "#!/bin/sh\n" + behavior + "\nprintf formatted | dd of=\"$4\" conv=notrunc\n"
			testkit.Must(t, os.WriteFile(filepath.Join(dir, "drbdmeta"), []byte(script), 0o700))
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			r := Resource{Minor: 19999, Image: filepath.Join(dir, "image"), Size: 1 << 30, Seed: &Seed{}}
			testkit.Must(t, prepareMetadata(r))

			if used := diskimage.Reserved(r.metadata()); used < 1<<20 || used > 2<<20 {
				t.Errorf("the metadata takes %d KiB", used>>10)
			}
			f, err := os.Open(r.metadata())
			testkit.Must(t, err)
			defer f.Close()
			start := make([]byte, 16)
			if _, err := f.Read(start); err != nil || !strings.HasPrefix(string(start), "formatted") {
				t.Errorf("the metadata begins with %q, %v", start, err)
			}
		})
	}
}
