package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi/snapshotapi"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// Client is the client of a Handler.
type Client struct {
	// Progress may be nil.
	Progress Progress
	// Repeating is told why a save or a restore begins again. It may be nil.
	Repeating func(cause error)
	client    *client.Client
}

// NewClient makes a Client that uses c.
func NewClient(c *client.Client) *Client { return &Client{client: c} }

// Save writes a file of the cluster's state, which only its owner may read, and returns its header. The file is there
// once it is whole and checked, and not before. Unless force is true it must not be there yet.
func (c *Client) Save(ctx context.Context, path string, plain, force bool) (Header, error) {
	if _, err := os.Lstat(path); err == nil && !force {
		return Header{}, fmt.Errorf("%s is there already: choose another name, or replace it with --force", path)
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return Header{}, err
	}
	var header Header
	err := c.client.Download(ctx, client.Download{
		Path:       snapshotapi.PathSave,
		Query:      fmt.Sprintf("plain=%t", plain),
		Restarting: c.Repeating,
		Receive: func(body io.Reader) (err error) {
			header, err = receive(c.Progress.Reader("saving", body, 0), path)
			return err
		},
	})
	return header, err
}

// receive writes a backup to path, if it arrives whole.
func receive(body io.Reader, path string) (header Header, err error) {
	err = datadir.Replace(path, func(w io.Writer) error {
		f, err := Open(io.TeeReader(body, w))
		if err != nil {
			return err
		}
		header = f.Header
		return f.Verify()
	})
	return header, err
}

// Restore sends a file to the cluster, and returns what it has done with it. With a ring, which need not be the
// cluster's own, the file is opened here and sent plain. It begins again after an interruption that has
// changed nothing, because a long restore may meet an election or a stalled server.
func (c *Client) Restore(ctx context.Context, path string, ring encryption.Ring) (snapshotapi.Answer, error) {
	var done snapshotapi.Answer
	if err := c.checkSize(ctx, path); err != nil {
		return done, err
	}
	if err := check(path, ring, c.Progress); err != nil {
		return done, err
	}
	answer, err := c.send(ctx, func() (io.ReadCloser, error) { return opened(path, ring, c.Progress) })
	if err != nil {
		return done, err
	}
	defer answer.Close()
	if err := json.NewDecoder(answer).Decode(&done); err != nil {
		return done, fmt.Errorf("the answer is not what was asked for: %w", err)
	}
	return done, nil
}

// checkSize fails if the file is too large for the cluster as it is now.
func (c *Client) checkSize(ctx context.Context, path string) error {
	const framing = fsm.MaxStaged / 2048 // more than frames, seals and header add to a body
	if info, err := os.Stat(path); err != nil || info.Size() <= fsm.MaxStaged+framing {
		return err
	}
	err := c.client.Do(ctx, client.Request{Method: http.MethodGet, Path: snapshotapi.PathRestore}, nil)
	if apierrors.IsMethodNotSupported(err) {
		return fmt.Errorf("%w: upgrade the servers first, with holt upgrade --to FILE", ErrTooLarge)
	}
	return err
}

// List returns the scheduled files of the server that answers.
func (c *Client) List(ctx context.Context) ([]Entry, error) {
	var entries []Entry
	return entries, c.client.Do(ctx, client.Request{Method: http.MethodGet, Path: snapshotapi.PathList}, &entries)
}

// check reads the whole file before anything is sent.
func check(path string, ring encryption.Ring, progress Progress) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := Inspect(progress.File("checking", f), ring); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// opened returns the file as it is to be sent.
func opened(path string, ring encryption.Ring, progress Progress) (io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	content := progress.File("restoring", f)
	if ring.Primary() == "" {
		return struct {
			io.Reader
			io.Closer
		}{content, f}, nil
	}
	file, err := Open(content)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = w.CloseWithError(file.Reopen(w, ring)) // never fails
	}()
	return &reopened{r, f, ended}, nil
}

// reopened is a file that is opened as it is read. Close joins the goroutine that does it.
type reopened struct {
	*io.PipeReader
	file  *os.File
	ended chan struct{}
}

func (r *reopened) Close() error {
	err := r.PipeReader.Close()
	<-r.ended
	return errors.Join(err, r.file.Close())
}
