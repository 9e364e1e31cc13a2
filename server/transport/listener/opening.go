package listener

import (
	"log/slog"
	"net/http"
	"time"
)

// openingAfter is how long connections wait for the real API. Most servers have read their data directory by then.
const openingAfter = time.Second

// AnswerWhileOpening serves the port's API connections with handler until stop is called. It stands in for the real API
// while the server reads its data directory, but only if that takes longer than a moment.
func (l *Listener) AnswerWhileOpening(handler http.Handler, log *slog.Logger) (stop func()) {
	web := NewHTTPServer(handler, log)
	served := make(chan struct{})
	web.CloseAfterAnswers()
	timer := time.AfterFunc(openingAfter, func() {
		defer close(served)
		_ = web.Serve(l.BorrowAPI()) // returns when the server is shut down
	})
	return func() {
		defer web.CancelRequests()
		if !timer.Stop() {
			web.Shutdown()
			<-served
		}
	}
}
