package login

import (
	"context"
	"log/slog"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
)

// Collect deletes expired logins while this server leads, until ctx ends. It also deletes the logins of revoked users, so
// that undoing a revocation revives no login.
func (l *Logins) Collect(ctx context.Context, leads func() bool, log *slog.Logger) {
	for sleep.For(ctx, time.Second) {
		v := l.Store.View()
		round, cancel := context.WithTimeout(ctx, time.Minute)
		for _, o := range loginSecrets(v) {
			annotations := o.Value.GetAnnotations()
			expires, _ := time.Parse(time.RFC3339, annotations[annotationExpires]) // an invalid time counts as expired
			valid := time.Now().Before(expires) && !auth.Revoked(v, annotations[annotationUser])
			if valid || !leads() {
				continue
			}
			if err := l.remove(round, o.Key, o.Revision); err != nil {
				log.Warn("could not delete an expired or revoked console login; retrying", "error", err)
				break
			}
		}
		_ = l.Store.WaitChange(round, v.Revision(), secrets.Resource) // a timeout begins the next round too
		cancel()
	}
}
