package logs

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

const (
	pods = "pods"
	jobs = "jobs.batch"
	// maxOwners bounds the ReplicaSets and Jobs that are named to the nodes.
	maxOwners = 1000
	// maxSelectorBytes bounds the cost of matching each pod.
	maxSelectorBytes = 4 << 10
)

// query has the parameters of a request.
type query struct {
	app             fsm.Key
	container, node string
	since, until    time.Time
	tail            int
	hasTail, follow bool
	search          string
	all             bool
	// With a selector, app has only a namespace.
	selectorNamespace string
	selector          labels.Selector
}

// coversAll reports whether the request is a search or a download, which must cover the whole logs or say what it left out.
func (q *query) coversAll() bool { return q.search != "" || q.all }

// maxPods bounds the living pods that are read at a time, and also the deleted pods.
func (q *query) maxPods() int {
	if q.coversAll() {
		return maxPodsOfAll
	}
	return maxPodsOfTail
}

// subject describes the selected pods in a message.
func (q *query) subject() string {
	if q.selector != nil {
		return fmt.Sprintf("the pods in %s that match %s", q.app.Namespace, q.selector)
	}
	return apps.ID(q.app)
}

func parseQuery(values url.Values) (query, error) {
	q := query{tail: holtapi.DefaultTail}
	for name := range values {
		if value := values.Get(name); value != "" {
			if ok, want := q.set(name, value); !ok {
				return q, fmt.Errorf("%.40s=%.300q is invalid: expected %s", name, value, want)
			}
		}
	}
	switch {
	case (q.selector == nil) != (q.selectorNamespace == "") || q.selector != nil && q.app.Name != "":
		return q, errors.New("the \"selector\" and \"namespace\" parameters must be used together, and in place of \"app\"")
	case q.coversAll() && q.follow:
		return q, errors.New("the \"search\" and \"all\" parameters cannot be combined with \"follow\"")
	case q.all && (q.hasTail || q.search != ""):
		return q, errors.New("the \"all\" parameter cannot be combined with \"tail\" or \"search\"")
	case q.app.Name == "" && q.selector == nil:
		return q, errors.New("the app parameter is required, in the form NAMESPACE/KIND/NAME")
	case !q.until.IsZero() && (q.follow || q.until.Before(q.since)):
		return q, errors.New("the \"until\" parameter cannot be combined with \"follow\", and must not be earlier than \"since\"")
	}
	if q.selector != nil {
		q.app.Namespace = q.selectorNamespace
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
	case "all":
		q.all = value == "true"
		return q.all || value == "false", "true or false"
	case "search":
		q.search = value
		return len(value) <= podlogs.MaxSearchBytes && utf8.ValidString(value), fmt.Sprintf("a text of at most %d bytes", podlogs.MaxSearchBytes)
	case "namespace":
		q.selectorNamespace = value
		return validation.IsDNS1123Label(value) == nil, "a namespace"
	case "selector":
		if len(value) > maxSelectorBytes {
			return false, fmt.Sprintf("a label selector of at most %d bytes", maxSelectorBytes)
		}
		var err error
		q.selector, err = labels.Parse(value)
		return err == nil, "a label selector, such as app=web"
	}
	return false, "only app, namespace, selector, container, node, since, until, tail, follow, search and all"
}

// scheduled matches the name that a CronJob gives a Job: its own name, and the minutes since 1970.
var scheduled = regexp.MustCompile(`^(.+)-\d{8}$`)

// rulesOut reports cheaply that a living pod belongs to another Deployment, as most pods in a busy namespace do, or that
// its labels do not match.
func (q *query) rulesOut(v fsm.View, pod *fsm.Object) bool {
	if q.selector != nil {
		return !q.selector.Matches(labels.Set(pod.Value.GetLabels()))
	}
	return q.app.Resource == "deployments.apps" && apps.Of(v, pod) != q.app
}

// selects reports whether a living or deleted pod belongs to the app. The app may be a ReplicaSet or a Job with an owner.
func (q *query) selects(v fsm.View, pod podlogs.Pod) bool {
	key := fsm.Key{Resource: pods, Namespace: pod.Namespace, Name: pod.Name}
	if !q.until.IsZero() && pod.Created.After(q.until) {
		return false
	}
	if q.selector != nil { // rulesOut has checked the labels
		return true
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
