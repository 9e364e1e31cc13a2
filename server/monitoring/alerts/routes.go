package alerts

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/monitoring/alerts/notify"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	maxRequest     = 64 << 10
	maxReceivers   = 32
	maxNamespaces  = 100 // of one receiver, and of all silences
	maxClusterName = 63
	maxSilence     = 30 * 24 * time.Hour
)

// rejection is an error in a request. Its text never repeats an invalid argument, which may be a URL in the wrong place.
type rejection struct{ error }

var errRejected = errors.New("the request is rejected")

func (rejection) Is(target error) bool { return target == errRejected }

func reject(format string, args ...any) error { return rejection{fmt.Errorf(format, args...)} }

var routeErrors = admin.Errors{
	{Err: errRejected, Code: http.StatusBadRequest},
	{Err: errUnreadable, Code: http.StatusConflict},
}

// Handler serves holtapi.PathAlerts and the routes below it.
func (s *Service) Handler() http.Handler {
	mux := http.NewServeMux()
	list := func(ctx context.Context, _ io.Reader) (any, error) {
		current, err := s.latestSettings(ctx)
		if err != nil {
			return nil, err
		}
		return s.describe(current), nil
	}
	mux.HandleFunc("GET "+holtapi.PathAlerts, serve(list))
	mux.HandleFunc("POST "+holtapi.PathAlertsAdd, serve(withRequest(s.add)))
	mux.HandleFunc("POST "+holtapi.PathAlertsRemove, serve(withRequest(s.remove)))
	mux.HandleFunc("POST "+holtapi.PathAlertsTest, serve(withRequest(s.test)))
	mux.HandleFunc("POST "+holtapi.PathAlertsSilence, serve(withRequest(s.silence)))
	mux.HandleFunc("POST "+holtapi.PathAlertsUnsilence, serve(withRequest(s.unsilence)))
	mux.HandleFunc("POST "+holtapi.PathAlertsHeartbeat, serve(withRequest(s.setHeartbeat)))
	mux.HandleFunc("GET "+pathOutage, func(w http.ResponseWriter, _ *http.Request) { admin.WriteJSON(w, http.StatusOK, s.ownStanding()) })
	return mux
}

// operation carries out a request on the leader, and returns the response.
type operation func(ctx context.Context, body io.Reader) (any, error)

func serve(do operation) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		result, err := do(r.Context(), http.MaxBytesReader(w, r.Body, maxRequest))
		routeErrors.Respond(w, result, err)
	}
}

func withRequest[Request any](action func(context.Context, Request) (any, error)) operation {
	return func(ctx context.Context, body io.Reader) (any, error) {
		var request Request
		if json.NewDecoder(body).Decode(&request) != nil {
			return nil, reject("the request is not valid JSON for this route")
		}
		return action(ctx, request)
	}
}

func (s *Service) latestSettings(ctx context.Context) (*settings, error) {
	if err := s.cfg.Raft.LinearizeForClient(ctx); err != nil {
		return nil, err
	}
	return readSettings(s.cfg.Store.View())
}

// change applies edit to the settings, and stores and returns the result.
func (s *Service) change(ctx context.Context, edit func(*settings) error) (*settings, error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	current, err := s.latestSettings(ctx)
	if err != nil {
		return nil, err
	}
	current.Silences = activeSilences(current)
	if err := edit(current); err != nil {
		return nil, err
	}
	_, err = s.writeSecret(ctx, protected.AlertSettings, current.revision, current)
	return current, err
}

func (s *Service) add(ctx context.Context, request holtapi.AddReceiver) (any, error) {
	target, err := notify.Parse(request.URL)
	if err != nil {
		return nil, rejection{err}
	}
	namespaces, err := checkNamespaces(request.Namespaces)
	if err != nil {
		return nil, err
	}
	if request.Name != "" && (!isLabel(request.Name) || request.Name == holtapi.HeartbeatName) {
		return nil, reject("invalid name; use up to 63 lowercase letters, digits and hyphens, and not the word %s", holtapi.HeartbeatName)
	}
	if request.Cluster != plaintext.ShortLine(request.Cluster, maxClusterName) {
		return nil, reject("invalid cluster name; use one line of up to %d characters", maxClusterName)
	}
	added := receiver{ID: strings.ToLower(rand.Text()[:12]), URL: request.URL, Namespaces: namespaces, Details: request.Details}
	_, err = s.change(ctx, func(current *settings) error {
		added.Name = cmp.Or(request.Name, unusedName(current, string(target.Kind)))
		if err := checkIsNew(current, added); err != nil {
			return err
		}
		current.Receivers = append(current.Receivers, added)
		current.Cluster = cmp.Or(request.Cluster, current.Cluster)
		return nil
	})
	return s.describeReceiver(added), err
}

func checkIsNew(current *settings, added receiver) error {
	if len(current.Receivers) >= maxReceivers {
		return reject("the cluster already has %d receivers, which is the limit; remove one with holt alerts remove", maxReceivers)
	}
	for _, r := range current.Receivers {
		if r.Name == added.Name {
			return reject("a receiver named %s already exists; choose another --name, or run holt alerts remove %[1]s first", r.Name)
		}
		if r.URL == added.URL && slices.Equal(r.Namespaces, added.Namespaces) {
			return reject("the receiver %s already has this URL; to change it, run holt alerts remove %[1]s first", r.Name)
		}
	}
	return nil
}

func unusedName(current *settings, kind string) string {
	name := kind
	for number := 2; current.indexOf(name) >= 0; number++ {
		name = fmt.Sprintf("%s-%d", kind, number)
	}
	return name
}

func isLabel(name string) bool { return len(validation.IsDNS1123Label(name)) == 0 }

// checkNamespaces returns the names sorted and without duplicates. The namespaces need not exist yet.
func checkNamespaces(names []string) ([]string, error) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxNamespaces {
		return nil, reject("too many namespaces; the limit is %d", maxNamespaces)
	}
	for _, name := range names {
		if !isLabel(name) {
			return nil, reject("invalid namespace; its name has up to 63 lowercase letters, digits and hyphens")
		}
	}
	return names, nil
}

var errUnknownReceiver = reject("no receiver has this name; run holt alerts list to see the names")

func (s *Service) remove(ctx context.Context, selection holtapi.ReceiverSelection) (any, error) {
	var removed holtapi.AlertReceiver
	_, err := s.change(ctx, func(current *settings) error {
		if selection.Name == holtapi.HeartbeatName && current.Heartbeat != "" {
			removed = *s.describe(current).Heartbeat
			current.Heartbeat = ""
			return nil
		}
		i := current.indexOf(selection.Name)
		if i < 0 {
			return errUnknownReceiver
		}
		removed = s.describeReceiver(current.Receivers[i])
		current.Receivers = slices.Delete(current.Receivers, i, i+1)
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.deleteUnusedLedgers(ctx)
	return removed, nil
}

func (s *Service) setHeartbeat(ctx context.Context, request holtapi.SetHeartbeat) (any, error) {
	if _, err := notify.ParseHeartbeat(request.URL); err != nil {
		return nil, rejection{err}
	}
	current, err := s.change(ctx, func(current *settings) error {
		current.Heartbeat = request.URL
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.forgetHeartbeatFailure()
	return s.describe(current), nil
}

func (s *Service) silence(ctx context.Context, request holtapi.SetSilence) (any, error) {
	namespaces, err := checkNamespaces(request.Namespaces)
	if err != nil {
		return nil, err
	}
	if request.Seconds <= 0 || request.Seconds > int64(maxSilence.Seconds()) {
		return nil, reject("a silence must last between one second and 30 days; to stop alerts for good, run holt alerts remove")
	}
	if len(namespaces) == 0 {
		namespaces = []string{""}
	}
	until := time.Now().Add(time.Duration(request.Seconds) * time.Second).UTC().Round(time.Second)
	current, err := s.change(ctx, func(current *settings) error {
		current.Silences = withoutSilences(current.Silences, namespaces)
		for _, namespace := range namespaces {
			current.Silences = append(current.Silences, holtapi.Silence{Namespace: namespace, Until: until})
		}
		if len(current.Silences) > maxNamespaces {
			return reject("too many silences; the limit is %d", maxNamespaces)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.describe(current), nil
}

func (s *Service) unsilence(ctx context.Context, request holtapi.Unsilence) (any, error) {
	if _, err := checkNamespaces(request.Namespaces); err != nil {
		return nil, err
	}
	current, err := s.change(ctx, func(current *settings) error {
		current.Silences = withoutSilences(current.Silences, request.Namespaces)
		if len(request.Namespaces) == 0 {
			current.Silences = nil
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.describe(current), nil
}

func withoutSilences(silences []holtapi.Silence, namespaces []string) []holtapi.Silence {
	return slices.DeleteFunc(silences, func(silence holtapi.Silence) bool { return slices.Contains(namespaces, silence.Namespace) })
}

// activeSilences never returns nil, so that the JSON has an empty list.
func activeSilences(current *settings) []holtapi.Silence {
	active := []holtapi.Silence{}
	for _, silence := range current.Silences {
		if time.Now().Before(silence.Until) {
			active = append(active, silence)
		}
	}
	return active
}

// test sends a message to each selected receiver, even during a silence.
func (s *Service) test(ctx context.Context, selection holtapi.ReceiverSelection) (any, error) {
	if s.cfg.Off {
		return nil, reject("this server belongs to a restore drill, which never sends alerts")
	}
	current, err := s.latestSettings(ctx)
	if err != nil {
		return nil, err
	}
	if !current.hasURLs() {
		return nil, reject("the cluster has no receivers; add one with holt alerts add")
	}
	var results []*holtapi.ReceiverTestResult
	var wg sync.WaitGroup
	try := func(name string, send func() error) {
		if selection.Name != "" && selection.Name != name {
			return
		}
		result := &holtapi.ReceiverTestResult{Name: name}
		results = append(results, result)
		wg.Go(func() {
			if err := send(); err != nil {
				result.Error = err.Error()
			}
		})
	}
	message := s.newMessage(current)
	message.Test = true
	for _, r := range current.Receivers {
		try(r.Name, func() error { return s.sendTest(ctx, r, message) })
	}
	if current.Heartbeat != "" {
		try(holtapi.HeartbeatName, func() error { return s.ping(ctx, current.Heartbeat) })
	}
	wg.Wait()
	if len(results) == 0 {
		return nil, errUnknownReceiver
	}
	return results, nil
}

// sendTest also ends the delay after earlier failures, so that an operator who has fixed a receiver gets its alerts right away.
func (s *Service) sendTest(ctx context.Context, r receiver, message holtapi.AlertMessage) error {
	if err := s.send(ctx, r, message); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.couriers[r.ID]; c != nil {
		c.watch.RetryNow()
	}
	return nil
}
