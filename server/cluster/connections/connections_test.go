package connections

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/server/auth"
)

// tokensAreNames accepts every token but "bad", as the name of its user.
type tokensAreNames struct{}

func (tokensAreNames) User(_ context.Context, token string) (auth.User, error) {
	if token == "bad" {
		return auth.User{}, errors.New("invalid token")
	}
	return auth.User{Name: token}, nil
}

func TestAValidTokenGivesAConnectionTheShareOfItsNamespace(t *testing.T) {
	limiter := connlimit.New(connlimit.Limits{Anonymous: 1, Identified: 3}, slog.New(slog.DiscardHandler))
	authenticator := Authenticator{auth.Requests{Tokens: tokensAreNames{}}}
	clients := []struct {
		token string
		stays bool
	}{
		{"", false},
		{"bad", false},
		{"system:serviceaccount:quiet:a", true},
		{"system:serviceaccount:busy:a", false},
		{"system:serviceaccount:busy:b", true},
		{"system:serviceaccount:busy:c", true},
	}
	var conns []net.Conn
	for _, client := range clients {
		conn, _ := net.Pipe()
		conns = append(conns, conn)
		r := &http.Request{Header: http.Header{}}
		if client.token != "" {
			r.Header.Set("Authorization", "Bearer "+client.token)
		}
		ctx := connlimit.WithConn(t.Context(), limiter.Add(conn))
		if _, err := authenticator.Authenticate(r.WithContext(ctx)); (err != nil) != (client.token == "bad") {
			t.Errorf("token %q: got %v", client.token, err)
		}
	}
	for i, client := range clients {
		isOpen := conns[i].SetDeadline(time.Time{}) == nil
		if isOpen != client.stays {
			t.Errorf("token %q: open is %t, want %t", client.token, isOpen, client.stays)
		}
	}
}
