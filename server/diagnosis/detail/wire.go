package detail

import (
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

// Detail describes an app.
type Detail struct {
	// Diagnosis is that of the workload, with the findings of its Services and routes.
	Diagnosis holtapi.Diagnosis `json:"diagnosis"`
	Hosts     []Hop             `json:"hosts"`
	Services  []Hop             `json:"services"`
	Volumes   []Hop             `json:"volumes"`
	// Pods has the unhealthy pods first, and Revisions the newest revision.
	Pods       []PodDetail `json:"pods"`
	Revisions  []Revision  `json:"revisions"`
	Uses       []Use       `json:"uses,omitempty"`
	Autoscaler *Autoscaler `json:"autoscaler,omitempty"`
	// HelmRelease names the Helm release that manages the app.
	HelmRelease string `json:"helmRelease,omitempty"`
	// Schedule is set for a CronJob. Runs has its Jobs with the newest first, or the app itself if it is a Job.
	Schedule *Schedule `json:"schedule,omitempty"`
	Runs     []Run     `json:"runs,omitempty"`
	// Omitted names the resources that the user may not list.
	Omitted []string `json:"omitted,omitempty"`
}

// Hop is a host, a Service or a claim.
type Hop struct {
	Object  string `json:"object"` // kind/name
	Name    string `json:"name"`
	Detail  string `json:"detail,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// PodDetail describes a pod.
type PodDetail struct {
	Name     string      `json:"name"`
	Summary  summary.Pod `json:"summary"`
	Revision int64       `json:"revision,omitempty"`
}

// Revision is a template that the app has had.
type Revision struct {
	Number  int64     `json:"number"`
	Created time.Time `json:"created"`
	Current bool      `json:"current,omitempty"`
	Images  []string  `json:"images"`
	// Fields are the changes of the template that an undo to this revision makes.
	Fields []holtapi.ChangedField `json:"fields,omitempty"`
	// Patch and PatchType are what kubectl rollout undo sends. The current revision and a paused Deployment have no patch.
	Patch     any    `json:"patch,omitempty"`
	PatchType string `json:"patchType,omitempty"`
}

// Use is a ConfigMap, Secret, ServiceAccount, autoscaler or disruption budget of an app.
type Use struct {
	Object string `json:"object"` // kind/name
	Detail string `json:"detail,omitempty"`
	// Readable is set if the user may get the object. Otherwise Missing is never set.
	Readable bool `json:"readable,omitempty"`
	Missing  bool `json:"missing,omitempty"`
}

// Autoscaler is the HorizontalPodAutoscaler that sets an app's replicas.
type Autoscaler struct {
	Name string `json:"name"`
	Min  int32  `json:"min"`
	Max  int32  `json:"max"`
}

// Schedule says when a CronJob runs.
type Schedule struct {
	Cron        string `json:"cron"`
	TimeZone    string `json:"timeZone"`
	Concurrency string `json:"concurrency"`
	Suspended   bool   `json:"suspended,omitempty"`
	// Next is zero while the CronJob is suspended, and if its schedule matches no future time.
	Next        time.Time `json:"next,omitzero"`
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
}

// Result is how far a Job has come.
type Result string

// The results.
const (
	Running   Result = "running"
	Suspended Result = "suspended"
	Succeeded Result = "succeeded"
	Failed    Result = "failed"
)

// Run is one Job.
type Run struct {
	Job    string `json:"job"`
	Result Result `json:"result"`
	// Reason says why the Job failed.
	Reason   string    `json:"reason,omitempty"`
	Created  time.Time `json:"created"`
	Finished time.Time `json:"finished,omitzero"`
	// Manual is set if a user started the Job outside the schedule.
	Manual bool `json:"manual,omitempty"`
}

// UsedBy lists the apps that use an object.
type UsedBy struct {
	Apps []string `json:"apps"` // apps.IDs
	// Partial is set if the user may not list every kind of app.
	Partial bool `json:"partial,omitempty"`
}

// Drain says what would go wrong if a node were drained now.
type Drain struct {
	// Obstacles has the pods that would stay down first.
	Obstacles []Obstacle `json:"obstacles"`
}

// ObstacleKind classifies an Obstacle.
type ObstacleKind string

// A Budget delays an eviction. With the other kinds the eviction succeeds, but the pod does not start on another node.
const (
	LocalVolume  ObstacleKind = "volume"
	NoNode       ObstacleKind = "noNode"
	NoController ObstacleKind = "noController"
	Budget       ObstacleKind = "budget"
)

// Obstacle is one reason why a pod cannot move.
type Obstacle struct {
	Namespace string       `json:"namespace"`
	Pod       string       `json:"pod"`
	Kind      ObstacleKind `json:"kind"`
	Reason    string       `json:"reason"`
}

// Objects sums up the stored objects of one namespace or of all, together with those that have no namespace.
type Objects struct {
	// Counts has keys such as deployments.apps. It leaves out the resources without objects.
	Counts map[string]int `json:"counts"`
	// Found has the objects whose names contain the search text, as NAMESPACE/RESOURCE/NAME, with the shortest names first.
	Found []string `json:"found,omitempty"`
}
