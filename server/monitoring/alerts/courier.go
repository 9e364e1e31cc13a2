package alerts

import (
	"context"
	"errors"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/monitoring/alerts/notify"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
)

// courier delivers messages to one receiver, one at a time. Service.mu guards its fields.
type courier struct {
	receiver receiver
	watch    *triage.Watch
	// save stores the watch's ledger. It is called without the lock.
	save func(context.Context, *courier) error
	// busy is set during a delivery. Only that delivery may then change the ledger, or use revision.
	busy bool
	// revision is that of the stored ledger. unsaved means that the watch's ledger is newer.
	revision uint64
	unsaved  bool
}

// dispatch starts a delivery if a message is due, or if the ledger has yet to be saved. The caller holds s.mu.
func (s *Service) dispatch(ctx context.Context, c *courier, current *settings, filter *secretFilter) {
	if c.busy {
		return
	}
	message := s.newMessage(current)
	message.Alerts = c.watch.Next()
	if !c.receiver.Details {
		removeDetails(message.Alerts)
	}
	filter.apply(message.Alerts)
	if len(message.Alerts) > 0 || c.unsaved {
		s.startDelivery(ctx, c, message)
	}
}

func (s *Service) newMessage(current *settings) holtapi.AlertMessage {
	return holtapi.AlertMessage{Cluster: s.clusterName(current), Server: s.cfg.Name, Time: time.Now().UTC()}
}

// startDelivery sends the message if it has alerts, and then saves the ledger. The caller holds s.mu. The delivery outlives
// this server's leadership, so that the next leader learns what has been sent.
func (s *Service) startDelivery(ctx context.Context, c *courier, message holtapi.AlertMessage) {
	c.busy = true
	needsSave := c.unsaved
	s.background.Go(func() {
		isDelivered := len(message.Alerts) > 0 && s.deliver(ctx, c, message)
		var err error
		if needsSave || isDelivered {
			err = c.save(ctx, c)
		}
		if err != nil && isDelivered {
			s.cfg.Log.Warn("cannot record a sent alert yet, so another leader may repeat it", "receiver", c.receiver.Name, "error", err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		c.busy = false
		c.unsaved = err != nil
	})
}

// deliver makes one attempt, and reports whether it has succeeded.
func (s *Service) deliver(ctx context.Context, c *courier, message holtapi.AlertMessage) bool {
	err := s.send(ctx, c.receiver, message)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.cfg.Log.Info("sent an alert", "receiver", c.receiver.Name, "problems", len(message.Alerts))
		c.watch.Delivered(message.Alerts, time.Now())
		return true
	}
	var retryAfter time.Duration
	if rejection, ok := errors.AsType[*notify.StatusError](err); ok {
		retryAfter = rejection.RetryAfter
	}
	c.watch.Failed(message.Alerts, time.Now(), retryAfter)
	return false
}

// send sends a message, and notes the outcome for holt status and the metrics.
func (s *Service) send(ctx context.Context, r receiver, message holtapi.AlertMessage) error {
	kind := "unknown" // a newer release may have stored the URL
	target, err := notify.Parse(r.URL)
	if err == nil {
		kind = string(target.Kind)
		err = s.sender.Send(ctx, target, message)
	}
	if ctx.Err() == nil {
		s.noteOutcome(r.ID, r.Name, kind, err)
	}
	return err
}

// noteOutcome logs only the first of several failures with the same reason.
func (s *Service) noteOutcome(id, name, kind string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.attempts.WithLabelValues(kind, "sent").Inc()
		delete(s.failures, id)
		s.reached[id] = true
		return
	}
	s.attempts.WithLabelValues(kind, "failed").Inc()
	f, wasFailing := s.failures[id]
	if !wasFailing {
		f.since = time.Now()
	}
	previousReason := f.reason
	f.reason = err.Error()
	s.failures[id] = f
	if f.reason != previousReason {
		s.cfg.Log.Warn("cannot reach an alert receiver", "receiver", name, "error", err)
	}
}
