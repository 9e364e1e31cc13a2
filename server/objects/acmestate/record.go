package acmestate

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

const (
	// ConditionType is the type of a certificate's condition.
	ConditionType = "holt.dev/CertificateIssued"
	// ReasonOrdering is the only reason of a false condition that needs no attention.
	ReasonOrdering = "Ordering"
	// ConditionsAnnotation holds an Ingress's conditions by the name of the Secret, as JSON.
	ConditionsAnnotation = "holt.dev/certificates"

	recordType   corev1.SecretType = "holt.dev/acme-order"
	recordPrefix                   = SettingsName + "-order-"
	recordData                     = "record"
)

// Record is what the next leader must know about one TLS Secret.
type Record struct {
	Namespace string `json:"namespace"`
	Secret    string `json:"secret"`
	// Owners are the sites that name the Secret. A record without owners only keeps its back-off.
	Owners    []fsm.Key        `json:"owners,omitempty"`
	Condition metav1.Condition `json:"condition,omitzero"`
	Order     Order            `json:"order,omitzero"`
	Failure   Failure          `json:"failure,omitzero"`
	Renewal   Renewal          `json:"renewal,omitzero"`
	// FailedChallenge is the type of the last challenge that failed. Orders prefer the other type.
	FailedChallenge string `json:"failedChallenge,omitempty"`
	// Issued is the time of the last certificate, and IssuedFor a hash of its CA and hosts. Repeats counts the
	// certificates with that hash that came shortly before it.
	IssuedFor string    `json:"issuedFor,omitempty"`
	Issued    time.Time `json:"issued,omitzero"`
	Repeats   int       `json:"repeats,omitempty"`
	// RefilledAt is when Let's Encrypt's limit for IssuedFor is unused again. Retry is the sites' annotation at Issued, hashed.
	RefilledAt time.Time `json:"refilledAt,omitzero"`
	Retry      string    `json:"retry,omitempty"`
}

// Order is an order in progress.
type Order struct {
	// URL is empty until the CA has answered.
	URL     string    `json:"url,omitempty"`
	Account string    `json:"account"`
	Hosts   []string  `json:"hosts"`
	Key     string    `json:"key"` // the certificate's private key, as PEM
	Expires time.Time `json:"expires,omitzero"`
}

// Failure describes the failed attempts since the last certificate.
type Failure struct {
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	At      time.Time `json:"at"`
	// Refusals counts how often the CA rejected the order. Errors counts the other failures since the last rejection.
	Refusals int `json:"refusals,omitempty"`
	Errors   int `json:"errors,omitempty"`
	// Hosts are at fault, if the failure names any.
	Hosts []string `json:"hosts,omitempty"`
	// Input is a hash of what a user can change to end the back-off.
	Input string `json:"input"`
	// RetryAfter is the earliest retry that the CA allows. It applies to Subject, a hash of the CA and the hosts.
	RetryAfter time.Time `json:"retryAfter,omitzero"`
	Subject    string    `json:"subject"`
}

// Renewal is the schedule of one certificate.
type Renewal struct {
	Fingerprint string    `json:"fingerprint"`
	At          time.Time `json:"at"`
	// Start and End are the CA's suggested window (RFC 9773).
	Start time.Time `json:"start,omitzero"`
	End   time.Time `json:"end,omitzero"`
	// The CA is asked for the window again at CheckAt, or when the Input changes.
	CheckAt time.Time `json:"checkAt,omitzero"`
	Input   string    `json:"input,omitempty"`
}

// Hash returns 32 hexadecimal digits that identify the parts.
func Hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:16])
}

// SystemKey is the key of a Secret in kube-system.
func SystemKey(name string) fsm.Key {
	return fsm.Key{Resource: "secrets", Namespace: metav1.NamespaceSystem, Name: name}
}

// RecordKey is the key of a TLS Secret's record.
func RecordKey(namespace, secret string) fsm.Key {
	return SystemKey(recordPrefix + Hash(namespace, secret))
}

func isRecord(o *fsm.Object) bool {
	return o != nil && o.Namespace == metav1.NamespaceSystem && strings.HasPrefix(o.Name, recordPrefix)
}

// Records yields the Secrets that hold records, without reading other Secrets.
func Records(v fsm.View) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		for o := range v.ListFrom("secrets", metav1.NamespaceSystem, SystemKey(recordPrefix)) {
			if !isRecord(o) {
				return // past the names with the prefix
			}
			if o.Value.(*corev1.Secret).Type == recordType && !yield(o) {
				return
			}
		}
	}
}

// Decode returns the record in a Secret. It returns the zero Record for nil, another Secret, or damaged data.
func Decode(secret *fsm.Object) Record {
	var r Record
	if !isRecord(secret) || json.Unmarshal(secret.Value.(*corev1.Secret).Data[recordData], &r) != nil {
		return Record{}
	}
	return r
}

// Encode returns the Secret that holds the record.
func (r Record) Encode() (*corev1.Secret, error) {
	data, err := json.Marshal(r)
	key := RecordKey(r.Namespace, r.Secret)
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name},
		Type: recordType, Data: map[string][]byte{recordData: data}}, err
}

// Condition returns the state of a TLS Secret, if ACME looks after that Secret.
func Condition(v fsm.View, namespace, secret string) (metav1.Condition, bool) {
	o, _ := v.Get(RecordKey(namespace, secret))
	c := Decode(o).Condition
	return c, c.Type != ""
}

// Owners returns the sites whose condition the Secret holds, or nil if the Secret is not a record.
func Owners(secret *fsm.Object) []fsm.Key { return Decode(secret).Owners }

// IngressConditions returns the conditions of an Ingress's certificates by the name of the Secret.
func IngressConditions(ing *networkingv1.Ingress) map[string]metav1.Condition {
	var conditions map[string]metav1.Condition
	if json.Unmarshal([]byte(ing.Annotations[ConditionsAnnotation]), &conditions) != nil {
		return nil
	}
	return conditions
}
