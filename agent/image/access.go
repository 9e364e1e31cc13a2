package image

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// Auth holds credentials for a registry, and identifies their owner.
type Auth struct {
	authn.AuthConfig
	// Secret uniquely identifies the Secret that holds the credentials. If it is empty, the credentials are the node's or
	// there are no credentials, and every pod on the node may use the image that they pull.
	Secret string
	// Namespace is the namespace of the pod that needs a pushed image.
	Namespace Namespace `json:"-"`
}

// maxAccessEntries limits the access entries of one image. A pod whose entry was dropped must ask the registry again.
const maxAccessEntries = 100

// access records a repository that served an image, and the credentials that were used.
type access struct {
	Repository string `json:"repository"`
	Secret     string `json:"secret,omitempty"`
	Sum        string `json:"sum,omitempty"` // salted hash of the Secret's credentials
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

// admits reports whether a pull with access a also entitles other to the image. The repository must be the same. In
// addition, a must have needed no Secret, or both must have the same credentials or the same Secret, whose credentials may
// have been rotated since.
func (a access) admits(other access) bool {
	return a.Repository == other.Repository && (a.Secret == "" || a.Secret == other.Secret || a.Sum == other.Sum)
}

// withAccess appends the newest entries to known. It keeps only the latest credentials of each Secret.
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
	return known[max(0, len(known)-maxAccessEntries):]
}

// LookupFor is like Lookup, but finds only images that auth may use without asking the registry. These are imported images,
// images that came from the same repository without a Secret or with this Secret, and images that the servers provided for
// this namespace. For any other image, call Pull so that the registry decides. An invalid reference finds nothing.
func (s *Store) LookupFor(ref string, auth Auth) (Image, bool) {
	parsed, err := parseRef(ref)
	if err != nil {
		return Image{}, false
	}
	return s.catalog.lookup(ref, func(r *record) bool {
		requested := s.access(parsed, auth)
		pushed := auth.Namespace.access(parsed)
		return r.Pinned || slices.ContainsFunc(r.Access, func(a access) bool { return a.admits(requested) || a == pushed })
	})
}

// readSalt returns the salt for credential hashes. It creates a salt if the store has none yet, or lost it in a power cut.
func (d storeDir) readSalt() ([]byte, error) {
	data, err := os.ReadFile(d.salt())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("image store: %w; check the disk, or delete the file so that the agent creates a new one", err)
	}
	var salt string
	if json.Unmarshal(data, &salt) == nil && salt != "" {
		return []byte(salt), nil
	}
	salt = rand.Text()
	return []byte(salt), d.writeJSON(d.salt(), salt)
}
