package rollout

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"

	"github.com/holt-project/holt/internal/upgrade"
)

const mainPackage = "github.com/holt-project/holt"

// Binary is a file with a build of holt.
type Binary struct {
	Path, Arch, Sum string
	Size            int64
	// Signature is empty if the file has no signature beside it.
	Signature string
}

// query returns the query parameters that identify the binary in a request.
func (b Binary) query() string {
	query := url.Values{"sha256": {b.Sum}}
	if b.Signature != "" {
		query.Set("signature", b.Signature)
	}
	return query.Encode()
}

// ReadBinaries returns the files by architecture. It does not run them.
func ReadBinaries(paths []string) (map[string]Binary, error) {
	binaries := map[string]Binary{}
	for _, path := range paths {
		b, err := readBinary(path)
		if err != nil {
			return nil, fmt.Errorf("--to %s: %w", path, err)
		}
		if other, ok := binaries[b.Arch]; ok {
			return nil, fmt.Errorf("%s and %s are both for %s: pass only one file for each architecture", other.Path, path, b.Arch)
		}
		binaries[b.Arch] = b
	}
	return binaries, nil
}

func readBinary(path string) (Binary, error) {
	notHolt := errors.New("it is not a holt binary for Linux: unpack the archive, and pass the holt file from it")
	info, err := os.Stat(path)
	if err != nil {
		return Binary{}, err
	}
	if !info.Mode().IsRegular() || info.Size() > upgrade.MaxSize {
		return Binary{}, notHolt
	}
	f, err := os.Open(path)
	if err != nil {
		return Binary{}, err
	}
	defer f.Close()
	// Any failure to read the build information is taken to mean that the file is not a Go program.
	build, err := buildinfo.Read(f)
	if err != nil || build.Path != mainPackage {
		return Binary{}, notHolt
	}
	b := Binary{Path: path, Size: info.Size()}
	for _, s := range build.Settings {
		if s.Key == "GOARCH" {
			b.Arch = s.Value
		}
		if s.Key == "GOOS" && s.Value != "linux" {
			return Binary{}, fmt.Errorf("it is the client-only binary for %s: pass the holt file from the Linux archive", s.Value)
		}
	}
	// A missing signature is allowed here. checkSignatures decides later whether one is required.
	b.Signature, err = upgrade.ReadSignature(path + upgrade.SignatureSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Binary{}, err
	}
	b.Sum, err = upgrade.Sum(f)
	return b, err
}
