package httpproxy

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"strings"
	"sync/atomic"

	"golang.org/x/crypto/bcrypt"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/htpasswd"
	"github.com/holt-project/holt/internal/sites/routing"
)

const maxPassword = 256

// users is an htpasswd file.
type users struct {
	byName map[string]*user
	decoy  *user // is checked for unknown names, so that the time does not reveal which names exist
}

type user struct {
	hash     string
	accepted atomic.Pointer[[sha256.Size]byte] // of the last correct password, which needs no slow hash again
}

// parseUsers parses an htpasswd file. It returns the users of the valid lines even if it also returns an error.
func parseUsers(file []byte) (*users, error) {
	u := &users{byName: map[string]*user{}}
	entries, err := htpasswd.Parse(file)
	for _, e := range entries {
		u.byName[e.Name] = cmp.Or(u.byName[e.Name], &user{hash: e.Hash})
		u.decoy = u.byName[e.Name]
	}
	return u, err
}

// checkPassword reports whether the request may proceed. If not, it has sent the response.
func checkPassword(ctx context.Context, r *request, spec *routing.BasicAuth) bool {
	file := r.proxy.users.get(spec.Users)
	if file == nil {
		r.rejectAs(nodestats.Misconfigured, http.StatusServiceUnavailable, "The route's user list for basic authentication is missing.")
		return false
	}
	if name, password, ok := r.in.BasicAuth(); ok && file.decoy != nil && len(password) <= maxPassword {
		known := file.byName[name]
		correct, err := cmp.Or(known, file.decoy).verify(ctx, password, r.route.rule.share.hashing, r.proxy.hashing)
		if err != nil {
			r.rejectAs(nodestats.Overloaded, http.StatusServiceUnavailable, "Too many passwords are waiting to be checked. Try again.")
			return false
		}
		if correct && known != nil {
			r.user = name
			return true
		}
		r.outcome = nodestats.WrongPassword
	}
	realm := strings.ReplaceAll(strings.ReplaceAll(spec.Realm, `\`, `\\`), `"`, `\"`)
	r.ownHeader().Set("Www-Authenticate", `Basic realm="`+realm+`"`)
	r.reject(http.StatusUnauthorized, "")
	return false
}

// verify checks a password. The node computes one hash at a time, so wrong passwords cannot use up all CPUs. A request
// waits for its namespace's turn before the node's, so a login waits for at most one hash from each other namespace. An
// error means that the wait timed out or was canceled, and that the password was not checked.
func (u *user) verify(ctx context.Context, password string, namespace, node turn) (correct bool, err error) {
	digest := sha256.Sum256([]byte(u.hash + password))
	remembered := func() bool {
		accepted := u.accepted.Load()
		return accepted != nil && subtle.ConstantTimeCompare(accepted[:], digest[:]) == 1
	}
	if remembered() {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, turnTimeout) // for both turns together
	defer cancel()
	waitErr := namespace.run(ctx, func() {
		err = node.run(ctx, func() {
			correct = remembered() || hashMatches(u.hash, password)
			if correct {
				u.accepted.Store(&digest)
			}
		})
	})
	if waitErr != nil {
		return false, waitErr
	}
	return correct, err
}

func hashMatches(hash, password string) bool {
	var computed string
	if rest, ok := strings.CutPrefix(hash, "$apr1$"); ok {
		salt, _, _ := strings.Cut(rest, "$")
		computed = apr1(password, salt[:min(len(salt), 8)])
	} else if strings.HasPrefix(hash, "{SHA}") {
		sum := sha1.Sum([]byte(password))
		computed = "{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
	} else {
		return bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	}
	return subtle.ConstantTimeCompare([]byte(computed), []byte(hash)) == 1
}

// apr1 is Apache's variant of md5crypt, the default of htpasswd.
func apr1(password, salt string) string {
	sum := md5.Sum([]byte(password + salt + password))
	input := []byte(password + "$apr1$" + salt)
	for i := range len(password) {
		input = append(input, sum[i%md5.Size])
	}
	for n := len(password); n > 0; n >>= 1 {
		input = append(input, password[0]*byte(1-n&1))
	}
	sum = md5.Sum(input)
	for round := range 1000 {
		front := string(sum[:])
		back := password
		if round%2 == 1 {
			front, back = back, front
		}
		input = append(input[:0], front...)
		if round%3 != 0 {
			input = append(input, salt...)
		}
		if round%7 != 0 {
			input = append(input, password...)
		}
		input = append(input, back...)
		sum = md5.Sum(input)
	}
	const digits = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	out := []byte("$apr1$" + salt + "$")
	for _, group := range [][]int{{0, 6, 12}, {1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 5}, {11}} {
		value := 0
		for _, i := range group {
			value = value<<8 | int(sum[i])
		}
		for range len(group) + 1 {
			out = append(out, digits[value&63])
			value = value >> 6
		}
	}
	return string(out)
}
