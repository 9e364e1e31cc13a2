package logs

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/podlogs"
	"github.com/holt-project/holt/internal/holtapi/logsapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

const (
	pods = "pods"
	jobs = "jobs.batch"
	// maxOwners bounds the ReplicaSets and Jobs that are named to the nodes.
	maxOwners = 1000
)

// query has the parameters of a request.
type query struct {
	app             fsm.Key
	container, node string
	since, until    time.Time
	tail            int
	hasTail, follow bool
}

func parseQuery(values url.Values) (query, error) {
	q := query{tail: logsapi.DefaultTail}
	for name := range values {
		if value := values.Get(name); value != "" {
			if ok, want := q.set(name, value); !ok {
				return q, fmt.Errorf("%.40s=%.300q is invalid: expected %s", name, value, want)
			}
		}
	}
	switch {
	case q.app.Name == "":
		return q, errors.New("the app parameter is required, in the form NAMESPACE/KIND/NAME")
	case !q.until.IsZero() && (q.follow || q.until.Before(q.since)):
		return q, errors.New("the \"until\" parameter cannot be combined with \"follow\", and must not be earlier than \"since\"")
	}
	return q, nil
}

// set parses one parameter. If the name or the value is invalid, ok is false, want describes what is expected, and the
// caller must discard q.
func (q *query) set(name, value string) (ok bool, want string) {
	const aTime = "an RFC 3339 time"
	switch name {
	case "app":
		q.app, ok = apps.Parse(value)
		return ok, "NAMESPACE/KIND/NAME of a pod or a workload"
	case "container":
		q.container = value
		return validation.IsDNS1123Label(value) == nil, "a container name"
	case "node":
		q.node = value
		return validation.IsDNS1123Subdomain(value) == nil, "a node name"
	case "since":
		return q.since.UnmarshalText([]byte(value)) == nil, aTime
	case "until":
		return q.until.UnmarshalText([]byte(value)) == nil, aTime
	case "tail":
		n, err := strconv.Atoi(value)
		q.tail = n
		q.hasTail = true
		return err == nil && n >= 0 && n <= podlogs.MaxLines, fmt.Sprintf("a number from 0 to %d", podlogs.MaxLines)
	case "follow":
		q.follow = value == "true"
		return q.follow || value == "false", "true or false"
	}
	return false, "only app, container, node, since, until, tail and follow"
}

// scheduled matches the name that a CronJob gives a Job: its own name, and the minutes since 1970.
var scheduled = regexp.MustCompile(`^(.+)-\d{8}$`)

// rulesOut reports cheaply that a living pod belongs to another Deployment, as most pods in a busy namespace do.
func (q *query) rulesOut(v fsm.View, pod *fsm.Object) bool {
	return q.app.Resource == "deployments.apps" && apps.Of(v, pod) != q.app
}

// selects reports whether a living or deleted pod belongs to the app. The app may be a ReplicaSet or a Job with an owner.
func (q *query) selects(v fsm.View, pod podlogs.Pod) bool {
	key := fsm.Key{Resource: pods, Namespace: pod.Namespace, Name: pod.Name}
	if !q.until.IsZero() && pod.Created.After(q.until) {
		return false
	}
	if q.app.Resource == pods {
		return key == q.app
	}
	app := apps.Of(v, &fsm.Object{Key: key, Value: pod.Object()})
	if app.Resource == jobs && q.app.Resource == "cronjobs.batch" {
		_, exists := v.Get(app)
		name := scheduled.FindStringSubmatch(app.Name)
		return !exists && name != nil && name[1] == q.app.Name && app.Namespace == q.app.Namespace
	}
	owner, _ := apps.Parse(pod.Namespace + "/" + strings.ToLower(pod.Owner.Kind) + "/" + pod.Owner.Name)
	return app == q.app || owner == q.app && app != key
}

// find returns a request that matches all pods of the app, and perhaps other pods.
func (q *query) find(v fsm.View) podlogs.Find {
	find := podlogs.Find{Namespace: q.app.Namespace, Since: q.since}
	if q.app.Resource == pods {
		find.Name = q.app.Name
		return find
	}
	find.Owners = []string{q.app.Name}
	for _, resource := range []string{"replicasets.apps", jobs} {
		for o := range v.List(resource, q.app.Namespace) {
			if len(find.Owners) < maxOwners && !strings.HasPrefix(o.Name, q.app.Name) && apps.Of(v, o) == q.app {
				find.Owners = append(find.Owners, o.Name)
			}
		}
	}
	return find
}
