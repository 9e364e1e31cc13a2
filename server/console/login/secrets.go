package login

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	// maxLoginsPerUser bounds the logins and links of one user. maxLogins bounds those of all users except administrators.
	maxLoginsPerUser = 16
	maxLogins        = 2048

	secretType = "holt.dev/login"
	// The annotations are for administrators and for Collect. They grant nothing.
	annotationUser    = "holt.dev/user"
	annotationExpires = "holt.dev/expires"
	fieldRecord       = "record"
)

var secrets = corev1.SchemeGroupVersion.WithResource("secrets")

// Writer writes Secrets with a server's rights.
type Writer interface {
	Create(context.Context, schema.GroupVersionResource, client.Object) error
	Update(ctx context.Context, r schema.GroupVersionResource, obj client.Object, subresource string) error
	Delete(ctx context.Context, r schema.GroupVersionResource, namespace, name string, opts metav1.DeleteOptions) error
}

// The kinds of tickets have different keys, so a code cannot be used as a token.
const (
	asCode  = "code"
	asToken = "token"
)

// ticket is the content of a code or a token. Its keys are short, because it is part of a link.
type ticket struct {
	Slot     string `json:"s"`
	Revision uint64 `json:"r"` // 0 for a free slot
	Random   string `json:"k"`
}

func (t ticket) key() fsm.Key {
	return fsm.Key{Resource: secrets.Resource, Namespace: protected.Namespace, Name: protected.LoginPrefix + t.Slot}
}

// record is the encrypted content of a Secret.
type record struct {
	Credential Credential `json:"credential"`
	Expires    time.Time  `json:"expires"`
	// Challenge binds a code to a tab.
	Challenge string `json:"challenge,omitempty"`
}

var errInvalidTicket = errors.New("the ticket is not valid")

// read returns a valid ticket's record, or errInvalidTicket. Another error means that this server cannot tell now. A ticket
// or record that cannot be decrypted counts as invalid.
func (l *Logins) read(ctx context.Context, kind, text string) (t ticket, r record, err error) {
	key, err := KeyOf(l.Store.View())
	if err != nil {
		return t, r, err
	}
	if !key.For(kind).open(text, &t) {
		return t, r, errInvalidTicket
	}
	if t.Revision > l.Store.View().Revision() {
		if err := l.Linearize(ctx); err != nil {
			return t, r, fmt.Errorf("this server cannot check the login now: %w", err)
		}
	}
	v := l.Store.View()
	o, ok := v.Get(t.key())
	if !ok || o.Revision != t.Revision {
		return t, r, errInvalidTicket
	}
	sealed := string(data(o)[fieldRecord])
	if !key.For(t.Random).open(sealed, &r) {
		return t, r, errInvalidTicket
	}
	expired := !time.Now().Before(r.Expires)
	if expired || auth.Revoked(v, r.Credential.Name) {
		return t, r, errInvalidTicket
	}
	return t, r, nil
}

// write stores the record if the slot is still at the ticket's revision, and returns the next ticket.
func (l *Logins) write(ctx context.Context, key Key, kind string, t ticket, r record) (text string, err error) {
	t.Random = rand.Text()
	s := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:   protected.Namespace,
			Name:        t.key().Name,
			Annotations: map[string]string{annotationUser: r.Credential.Name, annotationExpires: r.Expires.Format(time.RFC3339)},
		},
		Type: secretType,
		Data: map[string][]byte{fieldRecord: []byte(key.For(t.Random).seal(r))},
	}
	if t.Revision == 0 {
		err = l.Writer.Create(ctx, secrets, s)
	} else {
		s.ResourceVersion = strconv.FormatUint(t.Revision, 10)
		err = l.Writer.Update(ctx, secrets, s, "")
	}
	if err != nil {
		return "", err
	}
	t.Revision, err = strconv.ParseUint(s.ResourceVersion, 10, 64)
	if err != nil {
		return "", fmt.Errorf("parse the resource version of the stored login: %w", err)
	}
	return key.For(kind).seal(t), nil
}

// remove deletes a Secret, unless it has changed.
func (l *Logins) remove(ctx context.Context, k fsm.Key, revision uint64) error {
	err := l.Writer.Delete(ctx, secrets, k.Namespace, k.Name, *metav1.NewRVDeletionPrecondition(strconv.FormatUint(revision, 10)))
	if lostRace(err) {
		return nil
	}
	return err
}

func lostRace(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err)
}

// chooseSlot returns a free slot of the user, or else its oldest slot. The names depend on the key, so nobody can occupy
// them in advance.
func chooseSlot(v fsm.View, key Key, user auth.User) (oldest ticket, err error) {
	hasRoom := user.Privileged() || len(loginSecrets(v)) < maxLogins
	for i := range maxLoginsPerUser {
		t := ticket{Slot: fmt.Sprintf("%.8x-%x", key.For("slots").For(user.Name), i)}
		o, taken := v.Get(t.key())
		switch {
		case !taken && hasRoom:
			return t, nil
		case taken && (oldest.Revision == 0 || o.Revision < oldest.Revision):
			oldest = ticket{Slot: t.Slot, Revision: o.Revision}
		}
	}
	if oldest.Revision == 0 {
		err = gate.Errorf(http.StatusTooManyRequests, "the cluster has reached its limit of %d logins: try again later, or run holt console without --link", maxLogins)
	}
	return oldest, err
}

func loginSecrets(v fsm.View) (all []*fsm.Object) {
	first := ticket{}.key()
	for o := range v.ListFrom(first.Resource, first.Namespace, first) {
		if !strings.HasPrefix(o.Name, first.Name) {
			break
		}
		if o.Value.(*corev1.Secret).Type == secretType {
			all = append(all, o)
		}
	}
	return all
}
