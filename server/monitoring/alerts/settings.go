package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	secretType = "holt.dev/alerts"
	// secretField is the key of the JSON in each Secret.
	secretField = "json"
)

var secrets = corev1.SchemeGroupVersion.WithResource("secrets")

// settings is the content of the Secret protected.AlertSettings. Its JSON keys must not change.
type settings struct {
	Cluster   string            `json:"cluster,omitempty"`
	Receivers []receiver        `json:"receivers,omitempty"`
	Heartbeat string            `json:"heartbeat,omitempty"`
	Silences  []holtapi.Silence `json:"silences,omitempty"`

	// revision is that of the Secret, or zero if it does not exist.
	revision uint64
}

// receiver never changes. Its ID is random, so a new receiver with an old name starts with an empty ledger.
type receiver struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	URL        string   `json:"url"`
	Namespaces []string `json:"namespaces,omitempty"`
	Details    bool     `json:"details,omitempty"`
}

func (s *settings) hasURLs() bool { return len(s.Receivers) > 0 || s.Heartbeat != "" }

func (s *settings) has(id string) bool {
	return slices.ContainsFunc(s.Receivers, func(r receiver) bool { return r.ID == id })
}

// indexOf returns -1 if no receiver has the name.
func (s *settings) indexOf(name string) int {
	return slices.IndexFunc(s.Receivers, func(r receiver) bool { return r.Name == name })
}

// coverage returns a function that reports whether the receiver gets messages about a namespace at that time.
func (s *settings) coverage(r receiver, now time.Time) func(namespace string) bool {
	return func(namespace string) bool {
		silences := func(silence holtapi.Silence) bool {
			return now.Before(silence.Until) && (silence.Namespace == "" || silence.Namespace == namespace)
		}
		isWanted := len(r.Namespaces) == 0 || slices.Contains(r.Namespaces, namespace)
		return isWanted && !slices.ContainsFunc(s.Silences, silences)
	}
}

// errUnreadable leaves out the decoder's error, which can quote a URL.
var errUnreadable = errors.New("the Secret " + protected.AlertSettings + " in " + protected.Namespace +
	" is damaged, so no alerts are sent: delete it, and add the receivers again")

// readSettings returns empty settings together with an error.
func readSettings(v fsm.View) (*settings, error) {
	var stored settings
	content, revision := readSecret(v, protected.AlertSettings)
	if revision != 0 && json.Unmarshal(content, &stored) != nil {
		return &settings{}, errUnreadable
	}
	stored.revision = revision
	return &stored, nil
}

// readLedger returns an empty ledger in place of a damaged one, so that the open problems are sent again.
func readLedger(v fsm.View, receiverID string) (ledger triage.Ledger, revision uint64) {
	content, revision := readSecret(v, protected.AlertLedgerPrefix+receiverID)
	if json.Unmarshal(content, &ledger) != nil {
		return nil, revision
	}
	return ledger, revision
}

func secretKey(name string) fsm.Key {
	return fsm.Key{Resource: secrets.Resource, Namespace: protected.Namespace, Name: name}
}

func readSecret(v fsm.View, name string) (content []byte, revision uint64) {
	o, exists := v.Get(secretKey(name))
	if !exists {
		return nil, 0
	}
	return o.Value.(*corev1.Secret).Data[secretField], o.Revision
}

// writeSecret stores the value if the Secret is still at the revision, which is zero for a new one. It returns the new revision.
func (s *Service) writeSecret(ctx context.Context, name string, revision uint64, value any) (uint64, error) {
	content, err := json.Marshal(value)
	if err != nil {
		return 0, err
	}
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: protected.Namespace, Name: name}, Type: secretType,
		Data: map[string][]byte{secretField: content}}
	if revision == 0 {
		err = s.cfg.Writer.Create(ctx, secrets, secret)
	} else {
		secret.ResourceVersion = strconv.FormatUint(revision, 10)
		err = s.cfg.Writer.Update(ctx, secrets, secret, "")
	}
	if err != nil {
		return 0, fmt.Errorf("write the Secret %s: %w", name, err)
	}
	return strconv.ParseUint(secret.ResourceVersion, 10, 64)
}

func lostRace(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err)
}

// deleteUnusedLedgers deletes the ledgers of removed receivers. A failure is only logged, because the next call tries again.
func (s *Service) deleteUnusedLedgers(ctx context.Context) {
	v := s.cfg.Store.View()
	current, err := readSettings(v)
	if err != nil {
		return
	}
	first := secretKey(protected.AlertLedgerPrefix)
	for o := range v.ListFrom(first.Resource, first.Namespace, first) {
		id, isLedger := strings.CutPrefix(o.Name, protected.AlertLedgerPrefix)
		if !isLedger {
			break
		}
		if current.has(id) {
			continue
		}
		err := s.cfg.Writer.Delete(ctx, secrets, o.Namespace, o.Name, metav1.DeleteOptions{})
		if err != nil && !lostRace(err) {
			s.cfg.Log.Warn("cannot delete the ledger of a removed alert receiver", "secret", o.Name, "error", err)
		}
	}
}
