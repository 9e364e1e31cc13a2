package image

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// Auth is a set of credentials for a registry, and whose they are.
type Auth struct {
	authn.AuthConfig
	// Secret names the Secret that holds them, unlike any other that ever was. Without one they are the node's, or none,
	// and what they fetch is for everybody on the node.
	Secret string
	// Namespace is that of the pod which wants a pushed image.
	Namespace Namespace `json:"-"`
}

// mostAccess bounds what is remembered of one image. Who is forgotten has to ask the registry again.
const mostAccess = 100

// access is a way in which a registry gave an image.
type access struct {
	Repository string `json:"repository"`
	Secret     string `json:"secret,omitempty"`
	Sum        string `json:"sum,omitempty"` // salted, of the Secret's credentials
}

func (s *Store) access(ref name.Reference, auth Auth) access {
	a := access{Repository: repoName(ref), Secret: auth.Secret}
	if a.Secret != "" {
		sum := hmac.New(sha256.New, s.salt)
		fmt.Fprintf(sum, "%q", auth.AuthConfig)
		a.Sum = hex.EncodeToString(sum.Sum(nil))
	}
	return a
}

// admits tells whether the image may be had in another way too: nobody needed credentials, or they are the same, or those
// of the same Secret before they were renewed.
func (a access) admits(other access) bool {
	return a.Repository == other.Repository && (a.Secret == "" || a.Secret == other.Secret || a.Sum == other.Sum)
}

// withAccess adds the newest. Of each Secret only the last credentials are kept.
func withAccess(known []access, newest ...access) []access {
	for _, a := range newest {
		if slices.Contains(known, a) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(known), func(k access) bool {
			return k.Repository == a.Repository && k.Secret == a.Secret
		})
		known = append(others, a)
	}
	return known[max(0, len(known)-mostAccess):]
}

// LookupFor finds an image as Lookup does, if these credentials may have it without asking the registry: because it was
// imported, or came from that repository without a Secret, or with this one, or from the servers for this namespace.
// Pull finds out about others.
func (s *Store) LookupFor(ref string, auth Auth) (Image, bool) {
	parsed, err := parseRef(ref)
	if err != nil {
		return Image{}, false
	}
	return s.catalog.lookup(ref, func(r *record) bool {
		wanted := s.access(parsed, auth)
		pushed := auth.Namespace.access(parsed)
		return r.Pinned || slices.ContainsFunc(r.Access, func(a access) bool { return a.admits(wanted) || a == pushed })
	})
}

// readSalt makes the salt of the store's sums if it has none yet, or lost it in a power cut.
func (d folder) readSalt() ([]byte, error) {
	var salt string
	if data, err := os.ReadFile(d.salt()); err == nil && json.Unmarshal(data, &salt) == nil && salt != "" {
		return []byte(salt), nil
	}
	salt = rand.Text()
	return []byte(salt), d.writeJSON(d.salt(), salt)
}
