package floatingip

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	// maxFailures is the number of consecutive failures of a hook after which the leader looks for another holder.
	maxFailures = 3
	// failureMemory is how long after its last failure such a server is passed over.
	failureMemory = 5 * time.Minute
	// failuresPerTurn is the number of failures after which a holder makes way even for a server that is passed over.
	failuresPerTurn = 6
)

// The keys of the ConfigMap. The time and the reason are only for people.
const (
	addressKey = "address"
	holderKey  = "holder"
	timeKey    = "time"
	reasonKey  = "reason"
)

// Config describes one server.
type Config struct {
	Name string
	// Address is the floating IP. It is the zero value if the server has none.
	Address netip.Addr
	// Hook points the address to this machine. It must return soon after ctx ends. It is nil if the server cannot be the holder.
	Hook func(ctx context.Context) error

	Store *fsm.Store
	// Linearize returns once Store has all writes that were committed before the call. It fails without a quorum.
	Linearize func(context.Context) error
	// Reports returns the result of Report on each server that answers, by the server's name.
	Reports func(context.Context) map[string]string
	Log     *slog.Logger
}

// Service is one server's part in moving the floating IP.
type Service struct {
	cfg Config

	mu sync.Mutex // guards the fields below
	// isCandidate is true while Hold runs.
	isCandidate bool
	// failures counts the hook's consecutive failures, and turnFailures those under the current appointment.
	failures, turnFailures int
	lastFailure            time.Time
	lastError              error
	// lateAt is the value of report.LateAt.
	lateAt uint64
	// hasNoHolder is true while this server leads, and has found no live server with a hook.
	hasNoHolder bool
}

// New creates a Service.
func New(c Config) *Service { return &Service{cfg: c} }

// assignment is the leader's stored choice. It is the zero value if nothing is stored.
type assignment struct {
	address, holder string
	revision        uint64
}

func readAssignment(v fsm.View) assignment {
	o, ok := v.Get(protected.FloatingIP)
	if !ok {
		return assignment{}
	}
	data := o.Value.(*corev1.ConfigMap).Data
	return assignment{address: data[addressKey], holder: data[holderKey], revision: o.Revision}
}

func (s *Service) isHolder(a assignment) bool {
	return a.holder == s.cfg.Name && a.address == s.cfg.Address.String()
}

// report is what a server with a hook tells the leader. It is on the wire.
type report struct {
	Address string `json:"address"`
	// Seen is the revision of the assignment in the server's store.
	Seen uint64 `json:"seen,omitempty"`
	// Failing is true if the hook has recently failed maxFailures times in a row.
	Failing bool `json:"failing,omitempty"`
	// TurnIsOver is true if the hook has failed failuresPerTurn times in a row since this server was appointed.
	TurnIsOver bool `json:"turnIsOver,omitempty"`
	// LateAt is the revision of an assignment to another server that this server has found after its own hook had exited.
	LateAt uint64 `json:"lateAt,omitempty"`
}

// Report returns this server's answer to the leader. It is empty if the server cannot be the holder.
func (s *Service) Report() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isCandidate {
		return ""
	}
	data, _ := json.Marshal(report{ // a report has no value that JSON cannot encode
		Address:    s.cfg.Address.String(),
		Seen:       readAssignment(s.cfg.Store.View()).revision,
		Failing:    s.failures >= maxFailures && time.Since(s.lastFailure) < failureMemory,
		TurnIsOver: s.turnFailures >= failuresPerTurn,
		LateAt:     s.lateAt,
	})
	return string(data)
}

// Problems returns this server's entries for holt status.
func (s *Service) Problems() (problems []holtapi.OwnProblem) {
	const showAssignment = "kubectl -n kube-system describe configmap holt-floating-ip"
	showLog := "journalctl -u holt@server --grep 'floating IP'   # on " + s.cfg.Name
	add := func(severity holtapi.Severity, command, format string, args ...any) {
		problems = append(problems, holtapi.OwnProblem{Severity: severity, Command: command, Reason: fmt.Sprintf(format, args...)})
	}
	current := readAssignment(s.cfg.Store.View())
	if current.revision != 0 && current.address != s.cfg.Address.String() {
		add(holtapi.SeverityWarning, showAssignment, "was not started with --floating-ip %s, so that address does not fail over while this server is "+
			"the leader: set the flag on all servers, or delete the ConfigMap holt-floating-ip if you no longer use the address", current.address)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasNoHolder {
		add(holtapi.SeverityError, "holt member list", "has found no live server that can take the floating IP %s: "+
			"start a server with --floating-ip and --floating-ip-hook", s.cfg.Address)
	}
	switch {
	case s.failures == 0:
	case s.isHolder(current):
		add(holtapi.SeverityError, showLog, "cannot take the floating IP %s, because its hook fails (%v): fix the hook", s.cfg.Address, s.lastError)
	default:
		add(holtapi.SeverityWarning, showLog, "could not take the floating IP %s, because its hook failed (%v): "+
			"fix the hook, and restart the server", s.cfg.Address, s.lastError)
	}
	return problems
}

// update changes the fields that mu guards.
func (s *Service) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}
