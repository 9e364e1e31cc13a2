package debug

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/holt-project/holt/cli/machine"
)

// The limits of one file and of the bundle. Sizes are before compression.
const (
	maxFile       = 4 << 20
	maxBundle     = 64 << 20
	fileTimeout   = 20 * time.Second
	bundleTimeout = 3 * time.Minute
)

// Options are the inputs of Save.
type Options struct {
	Machine    machine.Machine
	Version    string
	Kubeconfig string
	Context    string
	// Logs are files with the output of a server or an agent.
	Logs []string
}

type bundle struct {
	filter  *filter
	archive *tar.Writer
	size    int
	missing []string
	err     error // the first failure to write
}

// Save writes a new tar.gz file, and returns what is missing in it. After an error there is no new file.
func Save(ctx context.Context, path string, o Options) (missing []string, err error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%w: specify a new file in a writable directory", err)
	}
	missing, err = write(ctx, file, o)
	if err = errors.Join(err, ctx.Err(), file.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	return missing, nil
}

// write writes the bundle to w, and returns what could not be collected.
func write(ctx context.Context, w io.Writer, o Options) ([]string, error) {
	program, err := os.Open("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	defer program.Close()
	compressed := gzip.NewWriter(w)
	b := &bundle{archive: tar.NewWriter(compressed)}
	if b.filter, err = newFilter(program); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	// These list what they cannot collect in b.missing. Only a failure to write the archive, kept in b.err, is fatal.
	addMachine(ctx, b, o)
	addLogs(ctx, b, o)
	addCluster(ctx, b, o)
	b.put("missing.txt", []byte(strings.Join(append(b.missing, ""), "\n")))
	// Close both writers even after a failure. The archive comes first, because it writes into the compressor.
	archiveErr := b.archive.Close()
	compressErr := compressed.Close()
	if err := errors.Join(b.err, archiveErr, compressErr); err != nil {
		return nil, err
	}
	return b.missing, nil
}

// add writes what collect has written, also after its failure. It reports whether the file is complete.
// A failure is listed in missing.txt. That includes a write beyond the size limit, so collect need not check its writes.
func (b *bundle) add(ctx context.Context, name string, collect func(context.Context, io.Writer) error) bool {
	ctx, cancel := context.WithTimeout(ctx, fileTimeout)
	defer cancel()
	content := &limitedBuffer{limit: min(maxFile, maxBundle-b.size)}
	err := collect(ctx, content)
	if content.full {
		err = errFull
	}
	if err != nil {
		b.miss(name, err)
	}
	if len(content.data) > 0 {
		b.put(name, content.data)
	}
	return err == nil
}

// miss records why a file is missing or incomplete, for missing.txt. The bundle continues without it.
func (b *bundle) miss(name string, err error) {
	b.missing = append(b.missing, name+": "+b.filter.text(err.Error()))
}

// put writes a file to the archive. The first failure is kept in b.err, which turns later calls into no-ops and fails the
// whole bundle at the end.
func (b *bundle) put(name string, data []byte) {
	b.size += len(data)
	if b.err == nil {
		b.err = b.archive.WriteHeader(&tar.Header{Name: "holt-debug/" + name, Mode: 0o644, Size: int64(len(data)), ModTime: time.Now().Truncate(time.Second)})
	}
	if b.err == nil {
		_, b.err = b.archive.Write(data)
	}
}

var errFull = errors.New("the output was truncated at the size limit")

type limitedBuffer struct {
	data  []byte
	limit int
	full  bool
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	l.full = l.full || len(l.data)+len(p) > l.limit
	if l.full {
		return 0, errFull
	}
	l.data = append(l.data, p...)
	return len(p), nil
}

func writeJSON(w io.Writer, value any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(value)
}
