package streams

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path"

	"golang.org/x/sys/unix"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/agent/shim/crilog"
)

// logFiles are the files of one container's log: the current one, and those that were rotated.
type logFiles struct {
	dir     *os.File
	name    string
	current *os.File // nil until the file exists
	in      *bufio.Reader
	rest    []byte     // an incomplete last line
	opened  []*os.File // opened by skipToTail for printAll; the newest first
}

// openLog opens the directory of a log below root, without following symlinks. A missing directory is a NotFound error.
func openLog(root, name string) (*logFiles, error) {
	top, err := os.Open(root)
	if err != nil {
		return nil, fmt.Errorf("logs: %w", err)
	}
	defer top.Close()
	dir, err := crilog.OpenBelow(top, path.Dir(path.Clean("/" + name)[1:]), unix.O_DIRECTORY)
	if isMissing(err) {
		return nil, apierrors.NewNotFound(schema.GroupResource{Resource: "logs"}, name)
	}
	if err != nil {
		return nil, err
	}
	l := &logFiles{dir: dir, name: path.Base(name), in: bufio.NewReaderSize(nil, 128<<10)}
	// Open the files once now, so that any error is reported before the response starts.
	files, err := crilog.OpenFiles(l.dir, l.name)
	if err != nil {
		l.close()
		return nil, err
	}
	crilog.CloseAll(files)
	return l, nil
}

func (l *logFiles) close() {
	if l.current != nil {
		l.current.Close()
	}
	crilog.CloseAll(l.opened)
	l.dir.Close()
}

// skipToTail counts the log's lines, and sets out to skip all but the last ones. It leaves the files open in l even if it
// fails, and close releases them.
func (l *logFiles) skipToTail(ctx context.Context, out *printer) error {
	files, err := crilog.OpenFiles(l.dir, l.name)
	if err != nil {
		return err
	}
	l.opened = files
	lines := int64(0)
	countLine := func(line []byte) error {
		if r, ok := crilog.Parse(line); ok && r.Full {
			lines++
		}
		return nil
	}
	for _, f := range files {
		l.in.Reset(f)
		if _, err := readRecords(ctx, l.in, nil, countLine); err != nil {
			return err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	out.skip = max(0, lines-out.o.tail)
	return nil
}

// printAll prints the existing log, oldest file first, and stays at the end of the newest file.
func (l *logFiles) printAll(ctx context.Context, out *printer) (err error) {
	files := l.opened
	l.opened = nil
	if files == nil {
		if files, err = crilog.OpenFiles(l.dir, l.name); err != nil {
			return err
		}
	}
	return l.printFiles(ctx, out, files)
}

// printFiles prints whole files, given newest first, in chronological order. It closes all but the newest. If it fails, the
// file that it was printing stays open instead. Either way, close releases that file.
func (l *logFiles) printFiles(ctx context.Context, out *printer, files []*os.File) error {
	for i := len(files) - 1; i >= 0; i-- {
		if l.current != nil {
			l.current.Close()
		}
		l.current = files[i]
		l.in.Reset(l.current)
		l.rest = l.rest[:0]
		if err := l.printRest(ctx, out); err != nil {
			crilog.CloseAll(files[:i])
			return err
		}
	}
	return nil
}

// printRest prints up to the end of the file.
func (l *logFiles) printRest(ctx context.Context, out *printer) (err error) {
	l.rest, err = readRecords(ctx, l.in, l.rest, out.print)
	return err
}

// printMore prints the output that was added since the last call, even if the log was rotated in between.
func (l *logFiles) printMore(ctx context.Context, out *printer) error {
	if l.current == nil {
		return l.printAll(ctx, out)
	}
	if err := l.printRest(ctx, out); err != nil {
		return err
	}
	files, err := crilog.OpenFiles(l.dir, l.name)
	if err != nil {
		return err
	}
	newer := files
	for i, f := range files {
		// A file that cannot be compared counts as different, so its lines may be printed twice.
		if crilog.SameFile(l.current, f) {
			newer = files[:i]
			crilog.CloseAll(files[i:])
			break
		}
	}
	if len(newer) == 0 {
		return nil
	}
	// Print what was written between the read above and the rotation.
	if err := l.printRest(ctx, out); err != nil {
		crilog.CloseAll(newer)
		return err
	}
	return l.printFiles(ctx, out, newer)
}
