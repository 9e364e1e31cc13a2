package sshinstall

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
)

// maxBinary bounds the memory that a wrong file can take.
const maxBinary = 1 << 30

// binary is a holt for Linux.
type binary struct {
	content []byte
	sha256  string
}

// binaries has a binary for each architecture, by Go's name for it.
type binaries map[string]binary

var (
	elfArchitectures   = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}
	unameArchitectures = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64"}
)

// loadBinaries reads archives and binaries. Without any, it takes the running program.
func loadBinaries(files []string) (binaries, error) {
	if len(files) == 0 {
		if runtime.GOOS != "linux" {
			return nil, errors.New("the machines need Holt for Linux; pass its archive with --from holt-VERSION-linux-amd64.tar.gz")
		}
		files = []string{"/proc/self/exe"}
	}
	all := binaries{}
	for _, file := range files {
		architecture, b, err := loadBinary(file)
		if err != nil {
			return nil, fmt.Errorf("--from %s: %w", file, err)
		}
		if _, ok := all[architecture]; ok {
			return nil, fmt.Errorf("--from %s: another file is also for %s; pass one file for each architecture", file, architecture)
		}
		all[architecture] = b
	}
	return all, nil
}

func loadBinary(file string) (architecture string, b binary, err error) {
	f, err := os.Open(file)
	if err != nil {
		return "", b, err
	}
	defer f.Close()
	if b.content, err = io.ReadAll(io.LimitReader(f, maxBinary)); err != nil {
		return "", b, err
	}
	isGzip := bytes.HasPrefix(b.content, []byte{0x1f, 0x8b})
	if isGzip {
		if b.content, err = unpack(b.content); err != nil {
			return "", b, fmt.Errorf("read the archive: %w", err)
		}
	}
	program, err := elf.NewFile(bytes.NewReader(b.content))
	if err != nil || elfArchitectures[program.Machine] == "" {
		return "", b, errors.New("this is not Holt for Linux; pass holt-VERSION-linux-ARCH.tar.gz, or the holt binary from that archive")
	}
	b.sha256 = fmt.Sprintf("%x", sha256.Sum256(b.content))
	return elfArchitectures[program.Machine], b, nil
}

// unpack returns the file holt from a release archive, after comparing it with the archive's SHA256SUMS.
func unpack(archive []byte) ([]byte, error) {
	uncompressed, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	entries := tar.NewReader(io.LimitReader(uncompressed, maxBinary))
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		_, name, _ := strings.Cut(path.Clean(header.Name), "/")
		if name != "holt" && name != "SHA256SUMS" {
			continue
		}
		if files[name], err = io.ReadAll(entries); err != nil {
			return nil, err
		}
	}
	if files["holt"] == nil {
		return nil, errors.New("it does not contain holt")
	}
	line := fmt.Sprintf("%x  holt", sha256.Sum256(files["holt"]))
	if !slices.Contains(strings.Split(string(files["SHA256SUMS"]), "\n"), line) {
		return nil, errors.New("holt does not match its checksum in SHA256SUMS; download the archive again")
	}
	return files["holt"], nil
}

// forMachine returns the binary for the output of uname -s and uname -m.
func (all binaries) forMachine(system, hardware string) (binary, error) {
	architecture := unameArchitectures[hardware]
	if system != "Linux" || architecture == "" {
		return binary{}, fmt.Errorf("the machine runs %s on %s, but Holt needs Linux on amd64 or arm64", system, hardware)
	}
	b, ok := all[architecture]
	if !ok {
		return b, fmt.Errorf("the machine needs Holt for %s; pass --from holt-VERSION-linux-%[1]s.tar.gz, once for each architecture", architecture)
	}
	return b, nil
}
