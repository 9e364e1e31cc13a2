package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDpkgSortsVersionsByAge(t *testing.T) {
	older := "0~"
	for day, version := range []string{
		"c7fcd8f", "0123456-dirty", "v0.1.0-alpha.1", "v0.1.0-rc.2", "v0.1.0-rc.2-3-gabcdef0", "v0.1.0-rc.10",
		"v0.1.0", "v0.1.0-9-gabcdef0", "v0.1.0-10-g0123456", "v0.1.1",
		"v0.3.0-dev", "v0.3.0-dev-999-gabcdef0", "v0.3.0-dev-1000-g0123456", "v0.3.0-rc.1", "v0.3.0", "v0.10.0",
	} {
		r := release{version: version, date: time.Date(2026, 1, 1+day, 0, 0, 0, 0, time.UTC)}
		newer := r.packageVersion()
		if out, err := exec.Command("dpkg", "--compare-versions", older, "lt", newer).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s does not come before %s: %v %s", older, newer, err, out)
		}
		if strings.Contains(newer, "-") {
			t.Errorf("rpm refuses the hyphen in %s", newer)
		}
		older = newer
	}
}

// pack writes a small release into a new folder, and returns the path of its files without their suffix.
func pack(t *testing.T, umask int) string {
	defer syscall.Umask(syscall.Umask(umask))
	r := release{version: "v1.2.3", arch: "arm64", out: t.TempDir(), date: time.Unix(1e9, 0).UTC()}
	files := tree{"holt": []byte("program"), "install.sh": []byte("script"), "LICENSE": []byte("text")}
	must(t, files.read(map[string]string{"systemd/system/holt@.service": "packaging/systemd/holt@.service"}))
	must(t, files.read(monitoring))
	must(t, errors.Join(r.writeArchive(files), r.writeZip(files), r.writePackages(files)))
	return filepath.Join(r.out, r.name())
}

func TestTwoReleasesHaveTheSameBytes(t *testing.T) {
	t.Chdir("../..")
	first := pack(t, 0o022)
	second := pack(t, 0o077)
	for _, suffix := range []string{".tar.gz", ".zip", ".deb", ".rpm"} {
		a, errA := os.ReadFile(first + suffix)
		b, errB := os.ReadFile(second + suffix)
		must(t, errors.Join(errA, errB))
		if !bytes.Equal(a, b) {
			t.Errorf("the two %s files differ", suffix)
		}
	}
}

func TestArchiveAndDebUnpack(t *testing.T) {
	t.Chdir("../..")
	cmd := exec.Command("sh", "-exc", `
		tar -xf "$0.tar.gz"
		cd holt-v1.2.3-linux-arm64
		sha256sum --check SHA256SUMS
		test "$(wc -l <SHA256SUMS)" = 8
		test "$(readlink kubectl)" = holt
		test -x holt
		test -x install.sh
		dpkg-deb --extract "$0.deb" .
		test "$(dpkg-deb --field "$0.deb" Recommends Suggests Depends | xargs)" = "Recommends: e2fsprogs Suggests: drbd-utils, xfsprogs"
		cmp holt usr/bin/holt
		test -x usr/bin/holt
		cmp monitoring/alerts.yaml usr/share/holt/monitoring/alerts.yaml
		cmp LICENSE usr/share/doc/holt/LICENSE
		grep '^ExecStart=/usr/bin/holt ' usr/lib/systemd/system/holt@.service`, pack(t, 0o077))
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestLicencesOfCopiedCodeAreFound(t *testing.T) {
	dir := t.TempDir()
	want := []string{"LICENSE.md", "NOTICE", "third_party/x/COPYING"}
	for _, name := range append([]string{"license.go", "licensed.txt", "testdata/LICENSE"}, want...) {
		path := filepath.Join(dir, name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)))
	}
	if got, err := licencesIn(dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestTheSBOMHasTheConsolesPackages(t *testing.T) {
	packages, err := consolePackages("../../console/dist/licenses")
	for _, c := range packages {
		if c.Name == "@xterm/xterm" && c.PURL == "pkg:npm/%40xterm/xterm@"+c.Version && len(c.licences) == 1 {
			return
		}
	}
	t.Errorf("xterm.js is missing: %v, %v", packages, err)
}

// The go command stands in for the other programs, and make restic builds the real one.
func TestLinuxReleasesHaveTheLicencesOfRestic(t *testing.T) {
	t.Chdir("../..")
	modules, err := exec.Command("go", "env", "GOMODCACHE").Output()
	must(t, err)
	r := release{version: "v1", programs: t.TempDir(), goroot: ".", modules: strings.TrimSpace(string(modules))}
	standIn, err := exec.LookPath("go")
	must(t, err)
	restic, err := filepath.Abs("bin/restic")
	must(t, err)
	for name, program := range map[string]string{"holt": standIn, "holt-shim": standIn, "kubectl": standIn, "restic": restic} {
		must(t, os.Symlink(program, filepath.Join(r.programs, name)))
	}
	documents, err := r.documents()
	if err != nil {
		t.Fatalf("%v; run make shim restic first", err)
	}
	for _, module := range []string{"github.com/restic/restic", "github.com/restic/chunker"} {
		if !bytes.Contains(documents["THIRD-PARTY-LICENSES"], []byte("======== "+module+" v")) {
			t.Errorf("the licence of %s is missing", module)
		}
		if !bytes.Contains(documents["sbom.cdx.json"], []byte("pkg:golang/"+module+"@v")) {
			t.Errorf("%s is missing from the SBOM", module)
		}
	}
}

// packClient returns the only file of a client's signed release. The go command stands in for the programs.
func packClient(t *testing.T, client string) string {
	t.Setenv("SOURCE_DATE_EPOCH", "1000000000")
	r := release{version: "v1", client: client, arch: "arm64", programs: t.TempDir(), out: t.TempDir(), goroot: "."}
	program, err := exec.LookPath("go")
	must(t, err)
	holt := filepath.Join(r.programs, r.program())
	must(t, errors.Join(os.Symlink(program, holt), os.Symlink(program, r.programs+"/kubectl"), os.WriteFile(holt+".minisig", nil, 0o600)))
	must(t, r.write())
	files, _ := filepath.Glob(r.out + "/*")
	if len(files) != 1 {
		t.Fatalf("the release has the files %v", files)
	}
	return files[0]
}

func TestClientArchivesHaveNothingOfLinux(t *testing.T) {
	t.Chdir("../..")
	cmd := exec.Command("sh", "-exc", `
		export LC_ALL=C
		tar -xzf "$0"
		cd holt-v1-darwin-arm64
		sha256sum --check SHA256SUMS
		test -x kubectl
		test "$(echo *)" = "LICENSE SHA256SUMS THIRD-PARTY-LICENSES holt holt.minisig kubectl sbom.cdx.json"
		cd ../holt-v1-windows-arm64
		sha256sum --check SHA256SUMS
		test "$(echo *)" = "LICENSE SHA256SUMS THIRD-PARTY-LICENSES holt.exe holt.exe.minisig sbom.cdx.json"
		! grep glibc THIRD-PARTY-LICENSES sbom.cdx.json`, packClient(t, "darwin"))
	cmd.Dir = t.TempDir()
	windows, err := zip.OpenReader(packClient(t, "windows"))
	must(t, err)
	must(t, errors.Join(os.CopyFS(cmd.Dir, windows), windows.Close()))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
