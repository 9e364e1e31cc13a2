package volume

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// ReadFile reads a file in a volume. Containers control what is there, so it fails if the path leads outside the volume, is
// not a regular file, or is larger than maxBytes.
func ReadFile(volume, path string, maxBytes int64) ([]byte, error) {
	root, err := openVolume(volume)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, err := resolve(root, strings.TrimLeft(path, "/"), 0)
	if err != nil {
		return nil, err
	}
	defer found.Close()
	info, err := found.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // opening a pipe or a device could block or have side effects
		return nil, errors.New("it is not a regular file")
	}
	file, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", found.Fd()))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxBytes+1))
	if err == nil && int64(len(content)) > maxBytes {
		err = fmt.Errorf("it is larger than %d bytes", maxBytes)
	}
	return content, err
}
