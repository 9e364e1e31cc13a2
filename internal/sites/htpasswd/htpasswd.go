package htpasswd

import (
	"fmt"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/sites/routing"
)

const maxBcryptCost = 14 // about a second

// Entry is one line of a file.
type Entry struct{ Name, Hash string }

// Parse returns the usable lines, and an error for the first unusable line. The error never quotes the file, which is
// secret.
func Parse(file []byte) (entries []Entry, err error) {
	for i, line := range strings.Split(string(routing.TrimBOM(file)), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":")
		cost, costErr := bcrypt.Cost([]byte(hash))
		usableBcrypt := costErr == nil && cost <= maxBcryptCost
		if usableBcrypt || strings.HasPrefix(hash, "$apr1$") || strings.HasPrefix(hash, "{SHA}") {
			entries = append(entries, Entry{name, hash})
		} else if err == nil {
			err = problem.WithNextStep(fmt.Errorf("line %d has no hash in a supported format (bcrypt with a cost of at most %d, apr1 or SHA)", i+1, maxBcryptCost),
				"write it with htpasswd -B")
		}
	}
	return entries, err
}
