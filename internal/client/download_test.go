package client_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/client"
)

func TestABrokenDownloadBeginsAgain(t *testing.T) {
	for name, c := range map[string]struct {
		breaks       int32
		diskError    error
		wantRestarts int
		wantError    string
	}{
		"a moved virtual IP":        {breaks: 1, wantRestarts: 1, wantError: "<nil>"},
		"a path that always breaks": {breaks: 100, wantRestarts: 4, wantError: "the download was interrupted 5 times"},
		"a full disk":               {diskError: errors.New("no space"), wantError: "no space"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newCluster(t)
			var calls atomic.Int32
			server := cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprint(w, "first half, ")
				w.(http.Flusher).Flush()
				if calls.Add(1) <= c.breaks {
					panic(http.ErrAbortHandler)
				}
				fmt.Fprint(w, "second half")
			})

			restarts := 0
			err := cluster.patientClient(t, time.Minute, server.URL).Download(t.Context(), client.Download{
				Path:       "/",
				Restarting: func(error) { restarts++ },
				Receive: func(body io.Reader) error {
					content, _ := io.ReadAll(body) // a parser often reports a broken connection as a damaged file
					if string(content) != "first half, second half" {
						return errors.New("damaged")
					}
					return c.diskError
				},
			})
			if restarts != c.wantRestarts || !strings.HasPrefix(fmt.Sprint(err), c.wantError) {
				t.Errorf("got %v after %d restarts, want %s after %d", err, restarts, c.wantError, c.wantRestarts)
			}
		})
	}
}
