package volumearchive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// acl lets user 1234 read.
const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\xd2\x04\x00\x00" +
	"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x05\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"

// sample returns a folder with each thing that a volume can have.
func sample(t *testing.T) string {
	testkit.RequireRoot(t)
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	long := strings.Repeat("long/", 40) + strings.Repeat("n", 255)
	must(t, os.MkdirAll(at(filepath.Dir(long)), 0o750), os.Mkdir(at("shared"), 0o755))
	for _, name := range []string{"plain", "shared/before the ACL", "odd \n\xff=名", long} {
		must(t, os.WriteFile(at(name), []byte(name), 0o640))
	}
	holes, err := os.Create(at("holes"))
	must(t, err)
	_, err = holes.WriteAt([]byte("middle"), 5<<20+17)
	must(t, err, holes.Truncate(16<<20+1), holes.Close(), os.WriteFile(at("empty"), nil, 0), os.WriteFile(at("zeros"), make([]byte, 1<<20), 0o600),
		os.Link(at("plain"), at("shared/hard")), os.Symlink("/etc/"+long, at("out")), unix.Mkfifo(at("fifo"), 0o600),
		os.Lchown(at("out"), 7, 8), os.Chown(at("plain"), 3_000_000, 70_000), unix.Chmod(at("plain"), 0o6755), unix.Chmod(dir, 0o1777),
		unix.Setxattr(at("plain"), "user.a=b%", []byte("\x00\n\xff"), 0), unix.Setxattr(at("shared"), defaultACL, []byte(acl), 0),
		unix.Setxattr(at("zeros"), accessACL, []byte(acl), 0), os.Chtimes(at("shared"), time.Time{}, time.Unix(1e9, 123456789)),
		os.Chtimes(at("empty"), time.Time{}, time.Unix(-5, 0)))
	if err := unix.Mknod(at("null"), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))); !errors.Is(err, unix.EPERM) {
		must(t, err)
	}
	return dir
}

// describe lists a folder without the package's own walk.
func describe(t testing.TB, dir string) string {
	var out strings.Builder
	must(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		var st unix.Stat_t
		must(t, err, unix.Lstat(path, &st))
		target, _ := os.Readlink(path)
		fmt.Fprintf(&out, "%q %o %d:%d %v %d links, device %d %q", path[len(dir):], st.Mode, st.Uid, st.Gid, st.Mtim, st.Nlink, st.Rdev, target)
		if d.Type().IsRegular() {
			data, err := os.ReadFile(path)
			must(t, err)
			fmt.Fprintf(&out, " %d bytes %q at %d, sparse %t", len(data), bytes.Trim(data, "\x00"), len(bytes.TrimLeft(data, "\x00")), st.Blocks*512 < st.Size/2)
		}
		for _, name := range []string{"user.a=b%", accessACL, defaultACL} {
			value := make([]byte, 100)
			if n, err := unix.Lgetxattr(path, name, value); err == nil {
				fmt.Fprintf(&out, " %s=%q", name, value[:n])
			}
		}
		out.WriteString("\n")
		return nil
	}))
	return out.String()
}

func archiveOf(t testing.TB, dir string) []byte {
	var b bytes.Buffer
	must(t, WriteDir(&b, dir))
	return b.Bytes()
}

func extract(t testing.TB, archive []byte, dir string) error {
	r, err := NewReader(bytes.NewReader(archive))
	if err != nil {
		return err
	}
	return r.ExtractDir(t.Context(), dir)
}

func gzipped(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(data)
	_ = w.Close()
	return b.Bytes()
}

func plainTar(t testing.TB, headers ...tar.Header) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		must(t, w.WriteHeader(&h))
		_, err := w.Write(bytes.Repeat([]byte("x"), int(h.Size)))
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}

func TestAFolderComesBackAsItWas(t *testing.T) {
	dir := sample(t)
	want := describe(t, dir)
	archive := archiveOf(t, dir)
	if len(archive) > 2<<20 {
		t.Errorf("the archive has %d bytes, so it stores the holes", len(archive))
	}
	runTar := func(t *testing.T, in []byte, args ...string) []byte {
		if version, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(version, []byte("GNU")) {
			testkit.NotApplicable(t, "GNU tar is missing")
		}
		cmd := exec.Command("tar", append([]string{"--xattrs", "--xattrs-include=*", "--numeric-owner"}, args...)...)
		cmd.Stdin = bytes.NewReader(in)
		out, err := cmd.Output()
		must(t, err)
		return out
	}
	for name, restore := range map[string]func(t *testing.T, to string){
		"by Holt":    func(t *testing.T, to string) { must(t, extract(t, archive, to)) },
		"compressed": func(t *testing.T, to string) { must(t, extract(t, gzipped(archive), to)) },
		"from tar":   func(t *testing.T, to string) { must(t, extract(t, runTar(t, nil, "-cSz", "-C", dir, "."), to)) },
		"by tar": func(t *testing.T, to string) {
			runTar(t, archive, "-xp", "--delay-directory-restore", "-C", to)
			// tar sets a default ACL before it makes the folder's files, which inherit it.
			_ = unix.Removexattr(filepath.Join(to, "shared/before the ACL"), accessACL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			to := t.TempDir()
			restore(t, to)
			for line := range strings.Lines(describe(t, to)) {
				if !strings.Contains(want, line) {
					t.Errorf("restored %s", line)
				}
			}
			if t.Failed() || strings.Count(describe(t, to), "\n") != strings.Count(want, "\n") {
				t.Errorf("want\n%s", want)
			}
		})
	}
}

func TestEachCutAndEachChangedByteIsRefused(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "a"), []byte("content"), 0o600))
	archive := archiveOf(t, dir)
	verify := func(data []byte) error {
		r, err := NewReader(bytes.NewReader(data))
		if err != nil {
			return err
		}
		return r.Verify()
	}
	must(t, verify(archive))
	for i := range archive {
		changed := bytes.Clone(archive)
		changed[i] ^= 1
		if verify(archive[:i]) == nil || verify(changed) == nil {
			t.Fatalf("a cut or a change at byte %d of %d is accepted", i, len(archive))
		}
	}
	plain := plainTar(t, tar.Header{Name: "a", Size: 1100}, tar.Header{Name: "b", Size: 1500})
	for _, whole := range [][]byte{plain, gzipped(plain)} {
		must(t, verify(whole))
		for i := range whole {
			if verify(whole[:i]) == nil {
				t.Fatalf("a plain tar file is accepted with %d of its %d bytes", i, len(whole))
			}
		}
	}
}

func TestRefusalsNameTheCauseAndTouchNothingOutside(t *testing.T) {
	testkit.RequireRoot(t)
	outside := t.TempDir()
	must(t, os.WriteFile(filepath.Join(outside, "file"), []byte("kept"), 0o600))
	before := describe(t, outside)
	out := tar.Header{Name: "out", Typeflag: tar.TypeSymlink, Linkname: outside}
	toFile := tar.Header{Name: "out", Typeflag: tar.TypeSymlink, Linkname: outside + "/file", Uid: 5, Mode: 0o777}
	file := tar.Header{Name: "out", Size: 1, Mode: 0o777}
	for _, c := range []struct {
		want    string
		archive []byte
	}{
		{"could point outside", plainTar(t, tar.Header{Name: "../" + filepath.Base(outside) + "/file", Size: 1})},
		{"through a link", plainTar(t, out, tar.Header{Name: "out/file", Size: 1})},
		{"through a link", plainTar(t, out, tar.Header{Name: "hard", Typeflag: tar.TypeLink, Linkname: "out/file"})},
		{"no such file", plainTar(t, tar.Header{Name: "hard", Typeflag: tar.TypeLink, Linkname: outside + "/file"})},
		{"", plainTar(t, toFile, file)},
		{"", plainTar(t, out, tar.Header{Name: "out", Typeflag: tar.TypeDir, Mode: 0o777})},
		{"", plainTar(t, tar.Header{Name: outside + "/file", Size: 1})},
		{"tar --xattrs", plainTar(t, tar.Header{Name: "a", PAXRecords: map[string]string{"SCHILY.acl.access": "user:bob:r--"}})},
		{"data follows", append(plainTar(t, file), plainTar(t, file)...)},
		{"zstd", []byte("\x28\xb5\x2f\xfd....")},
		{"not a tar archive", []byte("hello")},
		{"is empty", nil},
		{"newer version of Holt", plainTar(t, tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "holt volume 2"}})},
	} {
		if err := extract(t, c.archive, t.TempDir()); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
		if after := describe(t, outside); after != before {
			t.Fatalf("case %q changed another folder:\n%s", c.want, after)
		}
	}
}

func TestAnImageComesBackAsItWas(t *testing.T) {
	image := func(data []byte) *os.File {
		f, err := os.CreateTemp(t.TempDir(), "")
		must(t, err)
		t.Cleanup(func() { f.Close() })
		_, err = f.Write(data)
		must(t, err)
		return f
	}
	source := image([]byte("first"))
	if blank, err := Blank(t.Context(), source); blank || err != nil {
		t.Errorf("Blank of data: %t, %v", blank, err)
	}
	if blank, err := Blank(t.Context(), image(make([]byte, 1<<20))); !blank || err != nil {
		t.Errorf("Blank of zeros: %t, %v", blank, err)
	}
	var archive bytes.Buffer
	must(t, source.Truncate(1<<20), WriteImage(&archive, source))
	restore := func(archive []byte, to *os.File) error {
		r, err := NewReader(bytes.NewReader(archive))
		must(t, err)
		return r.ExtractImage(t.Context(), to)
	}
	larger := image(bytes.Repeat([]byte("old"), 1<<20))
	must(t, restore(archive.Bytes(), larger))
	if got, _ := io.ReadAll(io.NewSectionReader(larger, 0, 4<<20)); len(got) != 3<<20 || string(bytes.TrimRight(got, "\x00")) != "first" {
		t.Errorf("the image has %d bytes, and begins with %.20q", len(got), got)
	}
	for want, err := range map[string]error{
		"raise the claim's request": restore(archive.Bytes(), image([]byte("small"))),
		"truncated or damaged":      restore(archive.Bytes()[:archive.Len()-blockSize], larger),
		"holds files":               restore(archiveOf(t, t.TempDir()), larger),
		"holds a Block volume":      extract(t, archive.Bytes(), t.TempDir()),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzExtractFolder(f *testing.F) {
	testkit.RequireRoot(f)
	f.Add(archiveOf(f, f.TempDir()))
	f.Add(plainTar(f, tar.Header{Name: "a", Typeflag: tar.TypeSymlink, Linkname: "../outside"}, tar.Header{Name: "a/b", Size: 3}))
	f.Add(gzipped(plainTar(f, tar.Header{Name: "d/a", Size: 3}, tar.Header{Name: "b", Typeflag: tar.TypeLink, Linkname: "d/a"})))
	f.Fuzz(func(t *testing.T, archive []byte) {
		top := t.TempDir()
		inside := filepath.Join(top, "inside")
		outside := filepath.Join(top, "outside")
		must(t, os.Mkdir(inside, 0o700), os.Mkdir(outside, 0o700))
		before := describe(t, outside)
		r, err := NewReader(bytes.NewReader(archive))
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // a few bytes can describe a huge sparse file
		defer cancel()
		_ = r.ExtractDir(ctx, inside)
		if entries, _ := os.ReadDir(top); len(entries) != 2 || describe(t, outside) != before {
			t.Error("the archive has changed something outside its folder")
		}
	})
}
