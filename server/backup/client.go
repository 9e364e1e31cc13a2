package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// Client is the client of a Handler.
type Client struct {
	// Progress may be nil.
	Progress Progress
	// Repeating is called with the cause whenever a save or a restore starts over. It may be nil.
	Repeating func(cause error)
	// Options apply to each restore.
	Options holtapi.RestoreOptions
	client  *client.Client
}

// NewClient creates a Client that uses c.
func NewClient(c *client.Client) *Client { return &Client{client: c} }

// Save writes a backup of the cluster to a file that only its owner can read, and returns its header. The file appears only
// once it is complete and verified. Save does not overwrite an existing file unless force is true.
func (c *Client) Save(ctx context.Context, path string, plain, force bool) (Header, error) {
	if _, err := os.Lstat(path); err == nil && !force {
		return Header{}, fmt.Errorf("%s already exists: choose another name, or replace it with --force", path)
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return Header{}, err
	}
	var header Header
	err := c.client.Download(ctx, client.Download{
		Path:       holtapi.PathSnapshotSave,
		Query:      fmt.Sprintf("plain=%t", plain),
		Restarting: c.Repeating,
		Receive: func(body io.Reader) (err error) {
			header, err = receive(c.Progress.Reader("saving", body, 0), path)
			return err
		},
	})
	return header, err
}

// receive writes a backup to path, but only if it arrives complete and intact. After an error, path is not left
// half-written, and the header must be ignored.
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

// Restore uploads a backup to the cluster, and returns the cluster's summary of the restore. If ring has keys, which need
// not be the cluster's own, the file is decrypted on this machine before it is sent. A long restore may run into an
// election or a stalled server, so Restore starts over after any interruption that has changed nothing.
func (c *Client) Restore(ctx context.Context, path string, ring encryption.Ring) (holtapi.RestoreAnswer, error) {
	var done holtapi.RestoreAnswer
	if err := check(path, ring, c.Progress); err != nil {
		return done, err
	}
	answer, err := c.send(ctx, func() (io.ReadCloser, error) { return openForUpload(path, ring, c.Progress, "restoring") })
	if err != nil {
		return done, err
	}
	defer answer.Close()
	if err := json.NewDecoder(answer).Decode(&done); err != nil {
		return done, fmt.Errorf("decode the server's response to the restore: %w", err)
	}
	return done, nil
}

// Preview checks the file, and returns what Restore would do to volumes. It changes nothing.
func (c *Client) Preview(ctx context.Context, path string, ring encryption.Ring) (holtapi.RestorePlan, error) {
	var plan holtapi.RestorePlan
	if err := check(path, ring, c.Progress); err != nil {
		return plan, err
	}
	answer, err := c.client.Stream(ctx, client.Request{
		Method:      http.MethodPost,
		Path:        holtapi.PathSnapshotPreview,
		Body:        func() (io.ReadCloser, error) { return openForUpload(path, ring, c.Progress, "comparing") },
		ContentType: "application/octet-stream",
		Idempotent:  true,
	})
	if err != nil {
		return plan, err
	}
	defer answer.Close()
	if err := json.NewDecoder(answer).Decode(&plan); err != nil {
		return plan, fmt.Errorf("decode the server's preview of the restore: %w", err)
	}
	return plan, nil
}

// PinState makes Restore fail if another restore finishes between this call and its own last step. Without that, an attempt
// that has waited for another administrator's restore would overwrite it.
func (c *Client) PinState(ctx context.Context) error {
	var system corev1.Namespace
	if err := c.client.Get(ctx, corev1.SchemeGroupVersion.WithResource("namespaces"), "", metav1.NamespaceSystem, &system); err != nil {
		return fmt.Errorf("read the namespace %s: %w", metav1.NamespaceSystem, err)
	}
	since, err := strconv.ParseUint(system.ResourceVersion, 10, 64)
	if err != nil {
		return fmt.Errorf("read the resource version of the namespace %s: %w", metav1.NamespaceSystem, err)
	}
	c.Options.Since = since
	return nil
}

// List returns the backups on the disk of the server that answers.
func (c *Client) List(ctx context.Context) ([]Entry, error) {
	var entries []Entry
	err := c.client.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathSnapshots}, &entries)
	return entries, err
}

// check reads and verifies a whole file, so that a damaged one is never sent.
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

// openForUpload opens a backup for sending. If the ring has keys, the reader yields a decrypted copy. The caller must close
// the reader, which also closes the file.
func openForUpload(path string, ring encryption.Ring, progress Progress, step string) (io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	content := progress.File(step, f)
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
		// An error from Reopen reaches the reader through the pipe.
		_ = w.CloseWithError(file.Reopen(w, ring))
	}()
	return &decryptingReader{r, f, ended}, nil
}

// decryptingReader is a file that is decrypted as it is read. Close waits for the goroutine that decrypts it.
type decryptingReader struct {
	*io.PipeReader
	file  *os.File
	ended chan struct{}
}

func (r *decryptingReader) Close() error {
	err := r.PipeReader.Close()
	<-r.ended
	return errors.Join(err, r.file.Close())
}
