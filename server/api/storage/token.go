package storage

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
)

// continueToken says where the next page of a list begins. It has Kubernetes' form, and is validated when a client sends
// it back.
type continueToken struct {
	Version string `json:"v"`
	// Revision is the revision of all the list's pages, or the constant newest.
	Revision int64 `json:"rv"`
	// Start is the lowest key that can be on the page: the namespace, a slash, and a name or the successor of one.
	Start string `json:"start"`
	// Issued is in Unix seconds.
	Issued int64 `json:"issued"`
}

const (
	tokenVersion = "meta.k8s.io/v1"
	// newest continues a list whose own revision is gone, at the newest revision. The list is then not consistent.
	newest = -1
	// tokenLifetime is how long a client may pause between two pages, as in Kubernetes.
	tokenLifetime = 5 * time.Minute
)

// keyAfter returns the lowest key that sorts after k.
func keyAfter(k fsm.Key) fsm.Key {
	k.Name += "\x00"
	return k
}

func encodeToken(revision int64, start fsm.Key) string {
	// Strings and numbers: the encoding cannot fail. Names are UTF-8, because they are DNS names or path segments.
	data, _ := json.Marshal(continueToken{tokenVersion, revision, start.Namespace + "/" + start.Name, time.Now().Unix()})
	return base64.RawURLEncoding.EncodeToString(data)
}

// decodeToken returns the token's content and where its page begins.
func decodeToken(token string) (t continueToken, start fsm.Key, err error) {
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil {
		err = json.Unmarshal(data, &t)
	}
	namespace, name, ok := strings.Cut(t.Start, "/")
	switch {
	case err != nil || !ok || name == "":
		return t, start, errBadOptions("invalid continue token: continue key is not valid")
	case t.Version != tokenVersion:
		return t, start, errBadOptions("invalid continue token: unknown version %q", t.Version)
	case t.Revision == 0 || t.Revision < newest:
		return t, start, errBadOptions("invalid continue token: it has no resource version")
	}
	return t, fsm.Key{Namespace: namespace, Name: name}, nil
}

func (t continueToken) expired() bool {
	return time.Since(time.Unix(t.Issued, 0)) > tokenLifetime
}
