package rollout

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	retryDelay = 250 * time.Millisecond
	// quietWait is how long a wait lasts before its reason is printed.
	quietWait = 5 * time.Second
	// reportInterval is how often the current reason is printed after that.
	reportInterval = 20 * time.Second
	// requestTimeout bounds every request but an upload, which the servers bound.
	requestTimeout = time.Minute
)

// permanent is an error that a retry cannot fix.
type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

func statusCode(err error) int32 {
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return status.ErrStatus.Code
	}
	return 0
}

// do sends a request. It marks any 4xx response other than 429 as permanent.
func (r *rollout) do(ctx context.Context, request client.Request, out any) error {
	if request.Method != http.MethodPut {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
	}
	err := r.api.Do(ctx, request, out)
	if code := statusCode(err); code/100 == 4 && code != http.StatusTooManyRequests {
		return permanent{err}
	}
	return err
}

// retry repeats try until it succeeds, fails permanently, or has failed for limit.
func (r *rollout) retry(ctx context.Context, limit time.Duration, try func() error) error {
	err := try() // an upload may take longer than limit
	began := time.Now()
	nextReport := began.Add(quietWait)
	for {
		if err == nil || errors.As(err, &permanent{}) || time.Since(began) > limit {
			return err
		}
		if time.Now().After(nextReport) {
			nextReport = time.Now().Add(reportInterval)
			r.out.Printf("waiting: %v", err)
		}
		if !sleep.For(ctx, retryDelay) {
			return ctx.Err()
		}
		err = try()
	}
}

// forEach calls do for all members, at most parallel at a time.
// A failure does not stop the other calls, and all errors are returned together.
func forEach(members []*member, parallel int, do func(*member) error) error {
	errs := make([]error, len(members))
	slots := make(chan struct{}, parallel)
	var wg sync.WaitGroup
	for i, m := range members {
		slots <- struct{}{}
		wg.Go(func() {
			errs[i] = do(m)
			<-slots
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
