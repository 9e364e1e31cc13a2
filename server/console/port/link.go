package port

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/console/login"
)

// ServeLink answers gate.PathLink on the API's port.
func (p *Port) ServeLink(w http.ResponseWriter, r *http.Request, user auth.User) {
	if link, err := p.newLink(r, user); err != nil {
		gate.Fail(w, err)
	} else {
		gate.Answer(w, http.StatusOK, link)
	}
}

func (p *Port) newLink(r *http.Request, user auth.User) (link gate.Invitation, err error) {
	if r.Method != http.MethodPost {
		return link, gate.Errorf(http.StatusMethodNotAllowed, "use POST to create a link")
	}
	credential, err := login.CredentialOf(r, user)
	if err != nil {
		return link, err
	}
	if err := p.checkOpen(r.Context()); err != nil {
		return link, err
	}
	certificate, err := p.certificates.current(p.cfg.Store.View())
	if err != nil {
		return link, err
	}
	host := cmp.Or(p.cfg.Host, (&url.URL{Host: r.Host}).Hostname())
	code, err := p.cfg.Logins.NewCode(r.Context(), credential, "")
	if err != nil {
		return link, err
	}
	origin := "https://" + net.JoinHostPort(host, strconv.Itoa(int(p.cfg.Port)))
	fingerprint := fmt.Sprintf("% X", sha256.Sum256(certificate.Leaf.Raw))
	return gate.Invitation{
		URL:         gate.Link(origin, code),
		Fingerprint: strings.ReplaceAll(fingerprint, " ", ":"),
		Warning:     certificate.warning(host),
	}, nil
}

// checkOpen fails unless the port is open. It catches up first, so that it sees a ConfigMap that was just created. An error
// that only concerns this server gets status 503, which makes the client try the next server.
func (p *Port) checkOpen(ctx context.Context) error {
	select {
	case <-p.started:
	case <-time.After(retryDelay):
		return errors.New("this server is starting: try again")
	}
	if err := p.cfg.Logins.CatchUp(ctx); err != nil {
		return err
	}
	err := p.reconcile()
	if errors.Is(err, errClosed) {
		return gate.Errorf(http.StatusConflict, "%v", err)
	}
	return err
}
