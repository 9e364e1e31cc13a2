package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/server/objects/diff"
)

// Request asks for a plan.
type Request struct {
	// Objects are applied in order. Namespace is for objects that name no namespace.
	Objects   []json.RawMessage `json:"objects"`
	Namespace string            `json:"namespace"`
	// EnforceNamespace refuses objects of other namespaces, as kubectl does after --namespace.
	EnforceNamespace bool `json:"enforceNamespace,omitempty"`
	// ServerSide and ForceConflicts are the flags of kubectl apply.
	ServerSide     bool `json:"serverSide,omitempty"`
	ForceConflicts bool `json:"forceConflicts,omitempty"`
	// FieldManager is that of a server-side apply; the default is kubectl. It first takes over the updates of the managers in Adopt.
	FieldManager string   `json:"fieldManager,omitempty"`
	Adopt        []string `json:"adopt,omitempty"`
	// Replace names stored objects that a server-side apply deletes first.
	Replace []types.UID `json:"replace,omitempty"`
	// Edit comes from the console's editor.
	Edit *Edit `json:"edit,omitempty"`
}

// Action is what would happen to an object.
type Action string

// The actions. End, Place and Wait are for pods; Place gives a node to a pod that exists.
const (
	Create    Action = "create"
	Change    Action = "change"
	Unchanged Action = "unchanged"
	Refused   Action = "refused"
	End       Action = "end"
	Place     Action = "place"
	Wait      Action = "wait"
)

// Report tells what an apply would do to the cluster at Revision.
type Report struct {
	Revision uint64   `json:"revision"`
	Objects  []Object `json:"objects"`
	Pods     []Pod    `json:"pods"`
	// Blocked are the objects for which admission would refuse a controller's write.
	Blocked []Object `json:"blocked,omitempty"`
	Notes   []string `json:"notes,omitempty"`
	// Incomplete names the bound at which the plan stopped.
	Incomplete string `json:"incomplete,omitempty"`
}

// Object is the result for one object.
type Object struct {
	Kind      string       `json:"kind"`
	Namespace string       `json:"namespace,omitempty"`
	Name      string       `json:"name"`
	Action    Action       `json:"action"`
	Fields    []diff.Field `json:"fields,omitempty"`
	Reason    string       `json:"reason,omitempty"`
	Warnings  []string     `json:"warnings,omitempty"`
	// Patch is set for an Edit that would change the object.
	Patch *Patch `json:"patch,omitempty"`
}

// Pod is the result for one pod. A name that is yet to be generated ends with a star.
type Pod struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Action    Action `json:"action"`
	Node      string `json:"node,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// Succeeds reports whether the plan is complete, nothing is refused, and every new pod has a node.
func (r *Report) Succeeds() bool {
	return r.Incomplete == "" && len(r.Blocked) == 0 &&
		!slices.ContainsFunc(r.Objects, func(o Object) bool { return o.Action == Refused }) &&
		!slices.ContainsFunc(r.Pods, func(p Pod) bool { return p.Action == Wait })
}

// Print writes the report for people.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, o := range r.Objects {
		o.print(w, string(o.Action))
	}
	for _, o := range r.Blocked {
		o.print(w, "blocked")
	}
	alike := map[Pod]int{}
	total := map[Action]int{}
	for _, p := range r.Pods {
		alike[p]++
		total[p.Action]++
	}
	if len(r.Pods) > 0 {
		fmt.Fprint(w, "\nACTION\tPODS\tNAME\tNODE\tREASON\n")
	}
	for _, p := range slices.Compact(slices.Clone(r.Pods)) {
		fmt.Fprintf(w, "%s\t%d\t%s/%s\t%s\t%s\n", p.Action, alike[p], p.Namespace, p.Name, cmp.Or(p.Node, "-"), cmp.Or(p.Reason, "-"))
	}
	fmt.Fprintf(w, "\nPods: %d would start, %d would end, %d would wait.\n", total[Create]+total[Place], total[End], total[Wait])
	for _, note := range r.Notes {
		fmt.Fprintln(w, "Note:", note)
	}
	if r.Incomplete != "" {
		fmt.Fprintln(w, "Incomplete:", r.Incomplete)
	}
	return w.Flush()
}

func (o Object) print(w io.Writer, action string) {
	fmt.Fprintf(w, "%-9s %s %s\n", action, o.Kind, strings.TrimPrefix(o.Namespace+"/"+o.Name, "/"))
	diff.Print(w, o.Fields)
	if o.Reason != "" {
		fmt.Fprintf(w, "    %s\n", o.Reason)
	}
	for _, warning := range o.Warnings {
		fmt.Fprintf(w, "    warning: %s\n", warning)
	}
}
