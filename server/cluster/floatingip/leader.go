package floatingip

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	// pollInterval is the time between the leader's rounds of questions.
	pollInterval = time.Second
	// lostAfter is how long a holder may miss those rounds. A quick restart of the server fits into it.
	lostAfter = 5 * time.Second
)

// Lead chooses the holder until ctx ends. It must run on the leader. Without an address, it returns at once.
func (s *Service) Lead(ctx context.Context, w controllers.Writer) {
	if !s.cfg.Address.IsValid() {
		return
	}
	defer s.update(func() { s.hasNoHolder = false })
	c := chooser{address: s.cfg.Address.String()}
	for wait := time.Duration(0); sleep.For(ctx, wait); wait = pollInterval {
		view := s.cfg.Store.View()
		current := readAssignment(view)
		holder, reason := c.choose(current, s.cfg.Reports(ctx), time.Now())
		s.update(func() { s.hasNoHolder = holder == "" && c.isLost(time.Now()) })
		if holder == "" {
			continue
		}
		if err := s.appoint(ctx, w, view, holder, reason); err != nil {
			s.cfg.Log.Warn("cannot store the holder of the floating IP; will retry", "holder", holder, "error", err)
			continue
		}
		c.silentSince = time.Time{}
		s.cfg.Log.Info("appointed the holder of the floating IP", "address", s.cfg.Address, "holder", holder, "reason", reason)
	}
}

// appoint stores an assignment, unless the stored one has changed since the view.
func (s *Service) appoint(ctx context.Context, w controllers.Writer, view fsm.View, holder, reason string) error {
	key := protected.FloatingIP
	verb := controllers.Create
	record := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}}
	if stored, ok := view.Get(key); ok {
		verb = controllers.Update
		record = stored.Value.(*corev1.ConfigMap).DeepCopy()
	}
	record.Data = map[string]string{
		addressKey: s.cfg.Address.String(),
		holderKey:  holder,
		timeKey:    time.Now().UTC().Format(time.RFC3339),
		reasonKey:  reason,
	}
	return w.Write(ctx, "floating-ip-controller", []controllers.Change{{Verb: verb, Resource: key.Resource, Object: record}})[0]
}

// chooser decides on the holder during one term. It reads no clock and does no I/O.
type chooser struct {
	address string
	// silentSince is the time of the first round in a row without an answer from a holder. It is zero while the holder answers.
	silentSince time.Time
}

func (c *chooser) isLost(now time.Time) bool {
	return !c.silentSince.IsZero() && now.Sub(c.silentSince) >= lostAfter
}

// choose returns the server to appoint and the reason, or empty strings to leave the assignment alone.
func (c *chooser) choose(current assignment, answers map[string]string, now time.Time) (holder, reason string) {
	candidates := c.candidates(current, answers)
	_, hasAnswered := answers[current.holder]
	present, isAlive := candidates[current.holder]
	if isAlive {
		c.silentSince = time.Time{}
	} else if c.silentSince.IsZero() {
		c.silentSince = now
	}

	switch {
	case current.address != c.address:
		return preferred(candidates), "the address had no holder"
	case c.isLost(now) && !hasAnswered:
		return preferred(candidates), fmt.Sprintf("server %s stopped answering", current.holder)
	case c.isLost(now):
		return preferred(candidates), fmt.Sprintf("server %s has no hook for the address, or has fallen behind the leader", current.holder)
	case !isAlive:
		return "", ""
	}
	if next := preferred(candidates); present.Failing && !candidates[next].Failing {
		return next, fmt.Sprintf("the hook of server %s kept failing", current.holder)
	}
	names := slices.Sorted(maps.Keys(candidates))
	if present.TurnIsOver && len(names) > 1 {
		following := (slices.Index(names, current.holder) + 1) % len(names)
		return names[following], "the hooks of all servers have failed recently, so the servers take turns"
	}
	for _, name := range names {
		if candidates[name].LateAt == current.revision {
			return current.holder, fmt.Sprintf("the hook of server %s finished late, so the holder runs its hook again", name)
		}
	}
	return "", ""
}

// candidates returns the reports of the servers that have a hook for the address. It leaves out a server that has not applied
// the current assignment, because that server would not notice its own appointment either.
func (c *chooser) candidates(current assignment, answers map[string]string) map[string]report {
	candidates := map[string]report{}
	for name, answer := range answers {
		var r report
		if json.Unmarshal([]byte(answer), &r) == nil && r.Address == c.address && r.Seen >= current.revision {
			candidates[name] = r
		}
	}
	return candidates
}

// preferred returns the first candidate by name whose hook is not failing, or else the first of all. It may return "".
func preferred(candidates map[string]report) string {
	names := slices.Sorted(maps.Keys(candidates))
	if len(names) == 0 {
		return ""
	}
	working := slices.IndexFunc(names, func(name string) bool { return !candidates[name].Failing })
	return names[max(working, 0)]
}
