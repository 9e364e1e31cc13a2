package consolerelay

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/console/gate"
)

// maxLogins limits the number of codes, and the number of logins. The oldest is dropped first.
const maxLogins = 256

const nextStep = "to get a new link, press Enter in the terminal where holt console is running"

type code struct {
	text    string
	expires time.Time
}

type login struct {
	token  string
	active context.Context
	end    context.CancelFunc
}

// logins holds codes and tokens in memory.
type logins struct {
	mu     sync.Mutex
	codes  []code // guarded by mu, like issued
	issued []login
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

func (l *logins) newCode() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := code{rand.Text(), time.Now().Add(gate.CodeLifetime)}
	l.codes = append(l.codes, c)
	if len(l.codes) > maxLogins {
		l.codes = l.codes[1:]
	}
	return c.text
}

func (l *logins) redeem(_ context.Context, asked gate.Redemption) (gate.Grant, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.IndexFunc(l.codes, func(c code) bool { return equal(c.text, asked.Code) })
	if at < 0 || time.Now().After(l.codes[at].expires) {
		return gate.Grant{}, gate.Errorf(http.StatusUnauthorized, "the link has expired or was already used: %s", nextStep)
	}
	l.codes = slices.Delete(l.codes, at, at+1)
	added := login{token: rand.Text()}
	added.active, added.end = context.WithCancel(context.Background())
	l.issued = append(l.issued, added)
	if len(l.issued) > maxLogins {
		l.issued[0].end()
		l.issued = l.issued[1:]
	}
	return gate.Grant{Token: added.token}, nil
}

func (l *logins) find(token string) (login, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, candidate := range l.issued {
		if equal(candidate.token, token) {
			return candidate, candidate.active.Err() == nil
		}
	}
	return login{}, false
}

func (l *logins) logout(_ context.Context, token string) error {
	if found, ok := l.find(token); ok {
		found.end()
	}
	return nil
}
