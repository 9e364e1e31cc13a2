package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

func mode(name string) os.FileMode {
	if name == "holt" || name == "holt.exe" || name == "install.sh" {
		return 0o755
	}
	return 0o644
}

func (r *release) writeArchive(files tree) error {
	f, err := os.Create(filepath.Join(r.out, r.name()+".tar.gz"))
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(f)
	archive := tar.NewWriter(compressed)
	err = files.packWithSums(func(name string, content []byte) (io.Writer, error) {
		return archive, archive.WriteHeader(&tar.Header{Name: r.name() + "/" + name, Mode: int64(mode(name)), Size: int64(len(content)), ModTime: r.date})
	})
	kubectl := &tar.Header{Name: r.name() + "/kubectl", Typeflag: tar.TypeSymlink, Linkname: "holt", Mode: 0o777, ModTime: r.date}
	return errors.Join(err, archive.WriteHeader(kubectl), archive.Close(), compressed.Close(), f.Close())
}

// writeZip adds no link named kubectl, because Windows unpacks no links.
func (r *release) writeZip(files tree) error {
	f, err := os.Create(filepath.Join(r.out, r.name()+".zip"))
	if err != nil {
		return err
	}
	archive := zip.NewWriter(f)
	err = files.packWithSums(func(name string, _ []byte) (io.Writer, error) {
		header := &zip.FileHeader{Name: r.name() + "/" + name, Method: zip.Deflate, Modified: r.date}
		header.SetMode(mode(name))
		return archive.CreateHeader(header)
	})
	return errors.Join(err, archive.Close(), f.Close())
}

// packWithSums writes the sorted files and then their SHA256SUMS. begin starts an entry of the archive.
func (t tree) packWithSums(begin func(name string, content []byte) (io.Writer, error)) error {
	add := func(name string, content []byte) error {
		w, err := begin(name, content)
		if err == nil {
			_, err = w.Write(content)
		}
		return err
	}
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if err := add(name, t[name]); err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(t[name]), name)
	}
	return add("SHA256SUMS", sums)
}
