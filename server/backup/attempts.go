package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// restoreAttempts is high enough for the timeouts of Raft and of the client to reach their limits. Each false alarm
	// raises them by one step, and may cost an attempt.
	restoreAttempts = 10
	// restoreRetryDelay is the wait for a server that is unreachable, or that is still cleaning up after the previous attempt.
	restoreRetryDelay = 2 * time.Second
	// busyTimeout gives a slow leader time to stage the buffered part of a broken upload, wait for the rest, and then drop
	// the pieces.
	busyTimeout = 2 * stallTimeout
)

// checkRestore tells the user what to do when the answer to a restore was lost. The leader may still be committing that
// restore, so an immediate check could show the old state.
const checkRestore = "The cluster will end up with either all of the backup or none of it, but the restore may still be in progress. " +
	"Wait a minute, then check an object that has changed since the backup. " +
	"If you run the restore a second time, it undoes any changes made in between."

// send uploads a backup and returns the server's answer. It only retries an attempt that has certainly changed nothing.
func (c *Client) send(ctx context.Context, open func() (io.ReadCloser, error)) (io.ReadCloser, error) {
	upload := &restoreUpload{api: c.client, open: open, query: c.Options.Query()}
	err := upload.attempt(ctx)
	for attempts := 1; attempts < restoreAttempts; attempts++ {
		if err == nil || ctx.Err() != nil {
			break
		}
		wasRetry := attempts > 1
		delay, retry := upload.shouldRetry(err, wasRetry)
		if !retry {
			break
		}

		cause := client.WithoutOutcomeAdvice(err)
		c.reportRepeat(cause)
		if !sleep.For(ctx, delay) {
			return nil, errors.Join(ctx.Err(), cause)
		}
		err = c.retryWhileBusy(ctx, func() error { return upload.attempt(ctx) })
	}
	if err != nil {
		return nil, upload.explainFailure(err)
	}
	return upload.answer, nil
}

// retryWhileBusy retries an upload that the leader rejects with a conflict. If a server lost power while it was forwarding
// the previous attempt, the leader treats that attempt as a running restore until it times out.
func (c *Client) retryWhileBusy(ctx context.Context, upload func() error) error {
	deadline := time.Now().Add(busyTimeout)
	err := upload()
	if apierrors.IsConflict(err) {
		// Tell the user about the wait once. The loop below does the retrying.
		c.reportRepeat(err)
	}
	for apierrors.IsConflict(err) && time.Now().Before(deadline) {
		if !sleep.For(ctx, restoreRetryDelay) {
			return errors.Join(ctx.Err(), err)
		}
		err = upload()
	}
	return err
}

func (c *Client) reportRepeat(cause error) {
	if c.Repeating != nil {
		c.Repeating(cause)
	}
}

// restoreUpload sends one backup to the cluster, and remembers how far the latest attempt got.
type restoreUpload struct {
	api *client.Client
	// open returns the backup from its beginning.
	open func() (io.ReadCloser, error)
	// query has the options of the restore.
	query string

	// lastBody is the request body for the last server that the attempt tried. Earlier servers have changed nothing.
	lastBody *trackedBody
	// answer is the response body of a successful attempt.
	answer io.ReadCloser
}

// attempt sends the restore request once. The API client may try several servers for it.
func (u *restoreUpload) attempt(ctx context.Context) error {
	u.lastBody = &trackedBody{} // counts as unsent if the request fails before it opens a body
	answer, err := u.api.Stream(ctx, client.Request{
		Method:      http.MethodPost,
		Path:        holtapi.PathSnapshotRestore,
		Query:       u.query,
		Body:        u.openBody,
		ContentType: "application/octet-stream",
	})
	u.answer = answer
	return err
}

// openBody is called by the API client for each server that it tries.
func (u *restoreUpload) openBody() (io.ReadCloser, error) {
	file, err := u.open()
	u.lastBody = &trackedBody{Closer: file, r: bufio.NewReader(file)}
	return u.lastBody, err
}

// shouldRetry reports whether to retry after the latest attempt failed with err, and how long to wait first. wasRetry is
// false if that was the first attempt.
func (u *restoreUpload) shouldRetry(err error, wasRetry bool) (delay time.Duration, retry bool) {
	if unknown, ok := errors.AsType[*client.UnknownOutcomeError](err); ok {
		err = unknown // leave out the answers of earlier servers, which say nothing about the last one
	}
	var status apierrors.APIStatus
	switch {
	case apierrors.IsServiceUnavailable(err):
		return 0, true // no delay, because the server itself waits for a leader
	case errors.As(err, &status):
		return 0, false // any other answer is final
	case u.lastBody.begun.Load():
		return 0, !u.lastBody.ended.Load() // a server that got the whole backup may have restored it
	}
	// Nothing was sent. Fail at once if the cluster was unreachable from the start, and otherwise wait for it to come back.
	return restoreRetryDelay, wasRetry
}

// explainFailure returns the error of the final attempt, with advice that fits what may have happened to the cluster.
func (u *restoreUpload) explainFailure(err error) error {
	if _, unanswered := errors.AsType[*client.UnknownOutcomeError](err); !unanswered {
		return err
	}
	if !u.lastBody.ended.Load() { // no server has the whole backup, so nothing was restored
		return client.WithoutOutcomeAdvice(err)
	}
	return fmt.Errorf("%w\n%s", err, checkRestore)
}

// trackedBody records whether the transport has read the first and the last byte of a backup. A server never restores a
// backup without its last byte.
type trackedBody struct {
	io.Closer
	r            *bufio.Reader
	begun, ended atomic.Bool
}

func (b *trackedBody) Read(p []byte) (int, error) {
	b.begun.Store(true)
	n, err := b.r.Read(p)
	if err == nil {
		_, err = b.r.Peek(1) // find out whether these bytes are the last before the transport sends them
	}
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	} else if err != nil {
		return 0, err // hold the bytes back, because they may be the last
	}
	return n, err
}
