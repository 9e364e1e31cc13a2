package volumearchive

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/deeptree"
)

func TestLongPathsAreRejectedWithTheirBeginning(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(dir+"/cache", 0o755))
	deeptree.Create(t, dir+"/cache", 1500)
	deeptree.Cheaply(t, func() {
		for _, err := range []error{CheckDir(t.Context(), dir), WriteDir(io.Discard, dir)} {
			if !errors.Is(err, ErrPathTooLong) || !strings.HasPrefix(err.Error(), `"./cache/ddd`) || len(err.Error()) > 600 {
				t.Errorf("got %.700v", err)
			}
		}
	})
}

func TestAnArchiveWithLongPathsIsImportedWithFewOpenFiles(t *testing.T) {
	testkit.RequireRoot(t)
	dir := t.TempDir()
	must(t, deeptree.Create(t, dir, 120).WriteFile("note", []byte("deep"), 0o600))
	var archive bytes.Buffer
	out := newWriter(&archive, dirFormat)
	must(t, walk(t.Context(), dir, math.MaxInt, out.entry), out.close())
	to, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer to.Close()
	deeptree.WithFewFiles(t, func() { must(t, extract(t, archive.Bytes(), to.Name())) })
	note, err := to.ReadFile(strings.Repeat(deeptree.Name+"/", 120) + "note")
	if string(note) != "deep" {
		t.Errorf("got %q, %.200v", note, err)
	}
}

// Each directory that is opened takes an allocation, so opening every level again for each entry would take millions.
func TestAnImportDoesNotOpenEachLevelForEachEntry(t *testing.T) {
	testkit.RequireRoot(t)
	const levels = 1000
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, strings.Repeat("d/", levels)), 0o755))
	var archive bytes.Buffer
	must(t, WriteDir(&archive, dir))
	allocations := testing.AllocsPerRun(1, func() { must(t, extract(t, archive.Bytes(), t.TempDir())) })
	if allocations > 300*levels {
		t.Errorf("the import of %d levels took %.0f allocations", levels, allocations)
	}
}

// scattered creates a sparse file with a mark at each multiple of step.
func scattered(t *testing.T, path string, marks int, step int64) *os.File {
	f, err := os.Create(path)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	for i := range int64(marks) {
		_, err := f.WriteAt([]byte{byte(i) | 1}, i*step)
		must(t, err)
	}
	must(t, f.Truncate(int64(marks)*step))
	return f
}

func checkMarks(t *testing.T, path string, marks int, step int64) {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	info, err := f.Stat()
	must(t, err)
	if info.Size() != int64(marks)*step {
		t.Errorf("the file has %d bytes", info.Size())
	}
	for i := range int64(marks) {
		got := make([]byte, 2)
		_, err := f.ReadAt(got, i*step)
		if err != nil || got[0] != byte(i)|1 || got[1] != 0 {
			t.Fatalf("mark %d is %v, %v", i, got, err)
		}
	}
}

// Reading the zeros of this file of 4 TiB would take many minutes.
func TestHolesTakeNoTime(t *testing.T) {
	testkit.RequireRoot(t)
	const (
		marks = 64
		step  = 64<<30 + 4095
	)
	dir := t.TempDir()
	name := strings.Repeat("n", 200)
	source := scattered(t, filepath.Join(dir, name), marks, step)
	must(t, os.WriteFile(dir+"/second", []byte("after"), 0o600))
	open := func(t *testing.T, archive []byte) (context.Context, *Reader) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		t.Cleanup(cancel)
		r, err := NewReader(bytes.NewReader(archive))
		must(t, err)
		return ctx, r
	}
	check := func(t *testing.T, archive []byte) {
		to := t.TempDir()
		ctx, r := open(t, archive)
		must(t, r.ExtractDir(ctx, to))
		checkMarks(t, filepath.Join(to, name), marks, step)
		if second, err := os.ReadFile(to + "/second"); string(second) != "after" {
			t.Errorf("the next file has %q, %v", second, err)
		}
		_, r = open(t, archive)
		must(t, r.Verify())
	}
	t.Run("Holt", func(t *testing.T) { check(t, archiveOf(t, dir)) })
	for _, format := range []string{"--format=gnu", "--sparse-version=0.0", "--sparse-version=0.1", "--sparse-version=1.0"} {
		t.Run(format, func(t *testing.T) {
			if version, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(version, []byte("GNU")) {
				testkit.NotApplicable(t, "GNU tar is missing")
			}
			archive, err := exec.Command("tar", "-cS", "--format=posix", format, "-C", dir, name, "second").Output()
			must(t, err)
			check(t, archive)
		})
	}
	t.Run("image", func(t *testing.T) {
		var archive bytes.Buffer
		must(t, WriteImage(&archive, source))
		target := scattered(t, t.TempDir()+"/image", 0, 0)
		_, err := target.WriteAt([]byte("old"), step/2)
		must(t, err, target.Truncate(marks*step))
		ctx, r := open(t, archive.Bytes())
		must(t, r.ExtractImage(ctx, target))
		checkMarks(t, target.Name(), marks, step)
		old := make([]byte, 3)
		if _, err := target.ReadAt(old, step/2); err != nil || !isZero(old) {
			t.Errorf("a hole has %q, %v", old, err)
		}
	})
}

func TestEachCutOfASparseFileIsDamage(t *testing.T) {
	dir := t.TempDir()
	scattered(t, dir+"/holes", 2, 1<<20)
	archive := archiveOf(t, dir)
	for end := blockSize; end < len(archive); end += blockSize / 4 {
		r, err := NewReader(bytes.NewReader(archive[:end]))
		if err == nil {
			err = r.Verify()
		}
		if !errors.Is(err, ErrDamaged) {
			t.Fatalf("with %d of %d bytes: %v", end, len(archive), err)
		}
	}
}

func TestASparseMapMustMatchItsData(t *testing.T) {
	var archive bytes.Buffer
	out := newWriter(&archive, dirFormat)
	out.records(tar.TypeXHeader, map[string]string{"GNU.sparse.numblocks": "1", "GNU.sparse.map": "10,5", "GNU.sparse.size": "100"})
	out.padded(ustar(&tar.Header{Name: "a", Typeflag: tar.TypeReg}, 4))
	out.padded([]byte("data"))
	must(t, out.close())
	r, err := NewReader(&archive)
	must(t, err)
	if err := r.Verify(); !errors.Is(err, errSparseMap) {
		t.Errorf("got %v", err)
	}
}

func TestTheLargestHolesAreKept(t *testing.T) {
	got := fillSmallestHoles([]extent{{0, 1}, {3, 1}, {100, 1}, {102, 1}, {105, 1}, {900, 1}}, 4)
	if want := []extent{{0, 4}, {100, 3}, {105, 1}, {900, 1}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// limitedWriter fails once it has been given more than left bytes.
type limitedWriter struct{ left int }

func (w *limitedWriter) Write(p []byte) (int, error) {
	w.left -= len(p)
	if w.left < 0 {
		return 0, errors.New("the archive is too large")
	}
	return len(p), nil
}

func TestAFileWithTooManyHolesToListStaysInProportion(t *testing.T) {
	testkit.Slow(t)
	const marks = maxExtents + 10
	dir := t.TempDir()
	f := scattered(t, dir+"/holes", marks, 128<<10)
	_, err := f.WriteAt([]byte("end"), 1<<40)
	must(t, err)
	must(t, WriteDir(&limitedWriter{left: 2 << 30}, dir))

	scattered(t, dir+"/holes", marks+1000, 256<<20)
	if err := WriteDir(&limitedWriter{left: 1 << 20}, dir); err == nil || !strings.Contains(err.Error(), "tar --sparse") {
		t.Errorf("got %v", err)
	}
}
