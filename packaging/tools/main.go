package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// release is one version for one architecture. Paths are relative to the repository's root.
type release struct {
	version, arch string
	// client is darwin or windows, and empty for Linux.
	client            string
	programs, out     string
	goroot, modules   string
	glibc, libseccomp string
	date              time.Time
}

// tree is the content of files by their path.
type tree map[string][]byte

// read adds files, given as a map from the path in the tree to the path on the disk.
func (t tree) read(sources map[string]string) (err error) {
	for name, source := range sources {
		if t[name], err = os.ReadFile(source); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	var r release
	flag.StringVar(&r.version, "version", "", "Holt's version, as git describe prints it")
	flag.StringVar(&r.arch, "arch", "", "amd64 or arm64")
	flag.StringVar(&r.client, "client", "", "darwin or windows, for an archive of only the client")
	flag.StringVar(&r.programs, "programs", "", "directory of holt, of holt.minisig if it is signed, and of the holt-shim, kubectl and restic inside it")
	flag.StringVar(&r.out, "out", "", "directory of the results")
	flag.StringVar(&r.goroot, "goroot", "", "GOROOT")
	flag.StringVar(&r.modules, "modules", "", "GOMODCACHE")
	flag.StringVar(&r.glibc, "glibc", "", "Debian's version of the shim's glibc")
	flag.StringVar(&r.libseccomp, "libseccomp", "", "Debian's version of the shim's libseccomp")
	flag.Parse()
	if err := r.write(); err != nil {
		fmt.Fprintln(os.Stderr, "make dist:", err)
		os.Exit(1)
	}
}

func (r *release) name() string {
	return "holt-" + r.version + "-" + cmp.Or(r.client, "linux") + "-" + r.arch
}

func (r *release) program() string {
	if r.client == "windows" {
		return "holt.exe"
	}
	return "holt"
}

func (r *release) write() error {
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	r.date = time.Unix(seconds, 0).UTC()
	all, err := r.documents()
	if err != nil {
		return err
	}
	if err := r.addProgram(all); err != nil {
		return err
	}
	switch r.client {
	case "windows":
		return r.writeZip(all)
	case "darwin":
		return r.writeArchive(all)
	}
	return r.writeLinux(all)
}

// addProgram adds holt, and its signature if the release is signed.
func (r *release) addProgram(all tree) error {
	name := r.program()
	path := filepath.Join(r.programs, name)
	sources := map[string]string{name: path}
	if _, err := os.Stat(path + ".minisig"); !errors.Is(err, fs.ErrNotExist) {
		sources[name+".minisig"] = path + ".minisig"
	}
	return all.read(sources)
}

func (r *release) writeLinux(all tree) error {
	err := all.read(map[string]string{
		"install.sh":                   "packaging/install.sh",
		"systemd/system/holt@.service": "packaging/systemd/holt@.service",
		"systemd/system/holt@agent.service.d/order.conf": "packaging/systemd/holt@agent.service.d/order.conf",
		"systemd/logind.conf.d/holt.conf":                "packaging/logind/holt.conf",
		"systemd/networkd.conf.d/holt.conf":              "packaging/networkd/holt.conf",
	})
	if err != nil {
		return err
	}
	if err := all.read(monitoring); err != nil {
		return err
	}
	if err := r.writeArchive(all); err != nil {
		return err
	}
	return r.writePackages(all)
}
