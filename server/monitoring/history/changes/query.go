package changes

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
)

const defaultLimit = 100

// query selects records. An empty string matches everything.
type query struct {
	fsm.Key
	// kind is any spelling of the resource that kubectl takes. With a name, it also selects the records of the app members.
	kind, members string
	app, node, id string
	user          string
	revision      uint64 // of id
	types         typeSet
	since, until  time.Time
	limit         int
	fields        bool
}

// parseQuery reads the parameters of a request. On error, the query is incomplete.
func parseQuery(raw string, reg *kinds.Registry) (q query, err error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return q, err
	}
	for name, all := range values {
		if len(all) > 1 || len(all[0]) > maxText {
			return q, fmt.Errorf("parameter %.40q must appear only once and be at most %d bytes long", name, maxText)
		}
		if all[0] == "" {
			continue
		}
		if err := q.set(name, all[0]); err != nil {
			return q, fmt.Errorf("%.40s=%q: %w", name, all[0], err)
		}
	}
	q.limit = cmp.Or(q.limit, defaultLimit)
	q.types = cmp.Or(q.types, setOf(allTypes...))
	if app, ok := apps.Parse(q.app); ok {
		q.Namespace = cmp.Or(q.Namespace, app.Namespace)
	} else if q.app != "" {
		return q, fmt.Errorf("app=%q: expected NAMESPACE/KIND/NAME, such as default/deployment/shop", q.app)
	}
	if q.kind != "" {
		err = q.resolveKind(reg)
	}
	return q, err
}

func (q *query) set(name, value string) (err error) {
	texts := map[string]*string{"namespace": &q.Namespace, "resource": &q.Resource, "name": &q.Name, "kind": &q.kind,
		"app": &q.app, "node": &q.node, "user": &q.user}
	times := map[string]*time.Time{"since": &q.since, "until": &q.until}
	switch {
	case texts[name] != nil:
		*texts[name] = value
	case times[name] != nil:
		if *times[name], err = time.Parse(time.RFC3339, value); err != nil {
			return errors.New("expected a time such as 2026-01-02T15:04:05Z")
		}
	case name == "id":
		q.id = value
		if _, err = fmt.Sscanf(value, "%d-", &q.revision); err != nil {
			return errors.New("expected the ID of a change")
		}
	case name == "limit":
		q.limit, err = strconv.Atoi(value)
		if err != nil || q.limit < 1 || q.limit > holtapi.MaxHistoryPage {
			return fmt.Errorf("expected a number from 1 to %d", holtapi.MaxHistoryPage)
		}
	case name == "fields":
		if q.fields, err = strconv.ParseBool(value); err != nil {
			return errors.New("expected true or false")
		}
	case name == "type":
		for t := range strings.SplitSeq(value, ",") {
			q.types |= setOf(holtapi.ChangeType(t))
			if !q.types.has(holtapi.ChangeType(t)) {
				return fmt.Errorf("expected one or more of these types: %s", typeNames())
			}
		}
	default:
		return errors.New("unknown parameter; use namespace, app, node, resource, kind, name, user, type, since, until, id, limit or fields")
	}
	return nil
}

// typeNames lists all types for a message.
func typeNames() string {
	var names []string
	for _, t := range allTypes {
		names = append(names, string(t))
	}
	return strings.Join(names, ", ")
}

func (q *query) resolveKind(reg *kinds.Registry) error {
	k := kindNamed(reg, strings.ToLower(q.kind))
	switch {
	case q.Resource != "":
		return errors.New("specify either \"kind\" or \"resource\", not both")
	case k == nil && strings.Count(q.kind, ".") < 2:
		return fmt.Errorf("the cluster has no kind %q: see kubectl api-resources; if its CRD was deleted, use PLURAL.GROUP", q.kind)
	case k == nil:
		q.Resource = q.kind
		return nil
	case slices.Contains(unrecorded, k.StoredAs()):
		return fmt.Errorf("the history does not record %s, because they change all the time: use kubectl get --watch", k.Resource)
	case k.StoredAs() == events:
		return errors.New("the history lists each Event under the object it is about: query that object, or filter by the type \"event\"")
	case !k.Namespaced:
		q.Namespace = ""
	case q.Namespace == "" && q.Name != "":
		return fmt.Errorf("specify the namespace of this %s", k.GVK.Kind)
	}
	q.Resource = k.GroupResource().String()
	if q.Name != "" {
		q.members = apps.ID(q.Key)
	}
	return nil
}

// kindNamed looks up a kind by its plural, singular or short name, optionally followed by a group.
func kindNamed(reg *kinds.Registry, spelling string) *kinds.Kind {
	word, group, _ := strings.Cut(spelling, ".")
	for _, k := range slices.Concat(reg.All(), reg.Custom().Served()) {
		named := word == k.Resource || word == k.Singular || strings.EqualFold(word, k.GVK.Kind) || slices.Contains(k.ShortNames, word)
		if named && (selects(group, k.GVK.Group) || group == k.GVK.Version+"."+k.GVK.Group) {
			return k
		}
	}
	return nil
}

// object returns the object that the query asks for by name. Without such an object, the key has no name.
func (q *query) object() fsm.Key {
	if q.Resource != "" && q.Name != "" {
		return q.Key
	}
	app, _ := apps.Parse(q.app)
	return app
}

func selects(wanted, text string) bool { return wanted == "" || wanted == text }

func (q *query) overlaps(from, until time.Time) bool {
	return !until.Before(q.since) && (q.until.IsZero() || !from.After(q.until))
}

func (q *query) matches(r *record) bool {
	inScope := q.overlaps(r.Time, r.Time) && selects(q.Namespace, r.Namespace) && selects(q.app, r.App) && selects(q.node, r.Node)
	if !inScope {
		return false
	}
	isObject := selects(q.Resource, r.Resource) && selects(q.Name, r.Name)
	isMember := q.members != "" && q.members == r.App
	if !(isObject || isMember) || !q.types.has(r.Type) {
		return false
	}
	if q.user != "" && !r.isBy(q.user) {
		return false
	}
	return q.id == "" || q.revision == r.revision && q.id == r.id()
}

// mayMatch reports whether a segment may hold a matching record. It does not read the file.
func (q *query) mayMatch(s *segment) bool {
	has := s.names.mayHave
	inScope := q.overlaps(s.oldest, s.newest) && has(q.app) && has(q.node) && has(q.user)
	if !inScope {
		return false
	}
	hasObject := has(q.Resource) && has(q.Name)
	hasMember := q.members != "" && has(q.members)
	hasRevision := q.id == "" || s.first <= q.revision && q.revision <= s.last
	return (hasObject || hasMember) && q.types&s.types != 0 && hasRevision
}
