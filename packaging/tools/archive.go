package main

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

func mode(name string) os.FileMode {
	if name == "holt" || name == "install.sh" {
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
	add := func(name string, content []byte) {
		if err == nil {
			err = archive.WriteHeader(&tar.Header{Name: r.name() + "/" + name, Mode: int64(mode(name)), Size: int64(len(content)), ModTime: r.date})
		}
		if err == nil {
			_, err = archive.Write(content)
		}
	}
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(files)) {
		add(name, files[name])
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(files[name]), name)
	}
	add("SHA256SUMS", sums)
	kubectl := &tar.Header{Name: r.name() + "/kubectl", Typeflag: tar.TypeSymlink, Linkname: "holt", Mode: 0o777, ModTime: r.date}
	return errors.Join(err, archive.WriteHeader(kubectl), archive.Close(), compressed.Close(), f.Close())
}
