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
	"github.com/holt-project/holt/internal/holtapi/snapshotapi"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// restoreAttempts lets the timeouts of Raft and of the client grow to their limits, by one false alarm at a time.
	restoreAttempts = 10
	// restorePause is the wait for a server that cannot be reached, or that still cleans up after the previous attempt.
	restorePause = 2 * time.Second
	// busyWait lets a slow leader stage what it has buffered of a broken upload, wait for the rest, and then drop the pieces.
	busyWait = 2 * stall
)

// checkRestore is the next step after a restore whose answer was lost.
const checkRestore = "The cluster now has either all of the backup or none of it, so look at an object that has changed since the backup. " +
	"Running the restore again is safe, but it also undoes any change made in between."

// send uploads a backup and returns the answer. It repeats an attempt only if that has certainly changed nothing.
func (c *Client) send(ctx context.Context, open func() (io.ReadCloser, error)) (io.ReadCloser, error) {
	var answer io.ReadCloser
	var last *trackedBody // of the last server that was asked; earlier servers have done nothing
	body := func() (io.ReadCloser, error) {
		file, err := open()
		last = &trackedBody{Closer: file, r: bufio.NewReader(file)}
		return last, err
	}
	upload := func() (err error) {
		last = &trackedBody{}
		answer, err = c.client.Stream(ctx, client.Request{Method: http.MethodPost, Path: snapshotapi.PathRestore, Body: body,
			ContentType: "application/octet-stream"})
		return err
	}

	err := upload()
	for attempt := 1; err != nil && ctx.Err() == nil && attempt < restoreAttempts; attempt++ {
		pause, again := last.repeatable(err, attempt > 1)
		if !again {
			break
		}
		c.reportRepeat(client.WithoutOutcomeAdvice(err))
		if !sleep.For(ctx, pause) {
			return nil, errors.Join(ctx.Err(), client.WithoutOutcomeAdvice(err))
		}
		err = c.retryWhileBusy(ctx, upload)
	}
	if _, unanswered := errors.AsType[*client.UnknownOutcomeError](err); !unanswered {
		return answer, err
	}
	if !last.ended.Load() { // no server has the whole backup, so nothing was restored
		return nil, client.WithoutOutcomeAdvice(err)
	}
	return nil, fmt.Errorf("%w\n%s", err, checkRestore)
}

// retryWhileBusy repeats an upload that the leader rejects with a conflict. If a server lost power while it was forwarding the
// previous attempt, the leader takes that attempt for a running restore until it has been silent for a while.
func (c *Client) retryWhileBusy(ctx context.Context, upload func() error) error {
	deadline := time.Now().Add(busyWait)
	err := upload()
	if apierrors.IsConflict(err) {
		c.reportRepeat(err)
	}
	for apierrors.IsConflict(err) && time.Now().Before(deadline) {
		if !sleep.For(ctx, restorePause) {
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

// trackedBody notes how much of a backup a transport has taken. No server restores a backup without its last byte.
type trackedBody struct {
	io.Closer
	r            *bufio.Reader
	begun, ended atomic.Bool
}

func (b *trackedBody) Read(p []byte) (int, error) {
	b.begun.Store(true)
	n, err := b.r.Read(p)
	if err == nil {
		_, err = b.r.Peek(1)
	}
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	} else if err != nil {
		return 0, err // the bytes may be the last
	}
	return n, err
}

// repeatable reports whether the request with this body is repeated after err, and after which pause.
func (b *trackedBody) repeatable(err error, repeated bool) (pause time.Duration, again bool) {
	if unknown, ok := errors.AsType[*client.UnknownOutcomeError](err); ok {
		err = unknown // what earlier servers have answered says nothing about this one
	}
	var answer apierrors.APIStatus
	switch {
	case apierrors.IsServiceUnavailable(err):
		return 0, true // the server waits for a leader by itself
	case errors.As(err, &answer):
		return 0, false
	case b.begun.Load():
		return 0, !b.ended.Load()
	}
	return restorePause, repeated
}
