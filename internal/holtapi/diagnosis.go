package holtapi

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/plaintext"
)

// PathDiagnosis answers a GET with the parameters kind, namespace and name with a Diagnosis.
const PathDiagnosis = "/holt/v1/diagnosis"

const (
	// MaxDiagnosisEntries bounds the errors, the warnings and each other list of a Diagnosis.
	MaxDiagnosisEntries = 20
	// MaxDiagnosisText bounds each text, in characters.
	MaxDiagnosisText = 1000
)

// Severity is SeverityError if something does not work, and SeverityWarning if it is at risk or in progress.
type Severity string

// The severities, which sort by their names.
const (
	SeverityError   Severity = "error"
	SeverityWarning Severity = "warning"
)

// Diagnosis is the result of one examination.
type Diagnosis struct {
	Object    string `json:"object"` // kind/name
	Namespace string `json:"namespace,omitempty"`
	// State describes the symptom, as in "1/2 ready".
	State string `json:"state"`
	// HasSymptom is set if State includes something that has been observed, such as failing requests.
	HasSymptom bool `json:"-"`
	// Level sums up the findings.
	Level Level `json:"level,omitempty"`
	// Changes came shortly before the first finding began. The newest is first.
	Changes []RecentChange `json:"changes,omitempty"`
	// Findings has the errors first.
	Findings []Finding `json:"findings,omitempty"`
	// Notes are facts that may be intended, and may explain a symptom.
	Notes []string `json:"notes,omitempty"`
	// Checked and Unchecked say how far a result without findings holds.
	Checked   []string `json:"checked,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"`
	// Placement is about the first pod that waits for a node.
	Placement *Explanation `json:"placement,omitempty"`
	// DiskImage is set if the object is a sized or replicated volume, or its claim.
	DiskImage *DiskImage `json:"diskImage,omitempty"`
	// A client can check a site from outside. Addresses are of all serving nodes.
	Hosts     []string `json:"hosts,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	Port      uint16   `json:"port,omitempty"`
}

// Finding is one cause.
type Finding struct {
	Severity Severity `json:"severity"`
	// Chain leads from the examined object to the object with the cause. It is empty if these are the same.
	Chain []string `json:"chain,omitempty"`
	Cause string   `json:"cause"`
	Next  string   `json:"next"`
	// Command, unless empty, helps with the next step.
	Command string `json:"command,omitempty"`
	// Problem is set for the findings that holt deploy treats specially.
	Problem problem.Reason `json:"problem,omitempty"`
	// ResolvesItself is set if the problem is likely to pass, so the next step is to wait.
	ResolvesItself bool `json:"resolvesItself,omitempty"`
	// Log is set if a container's log is likely to show the cause.
	Log *LogExcerpt `json:"log,omitempty"`
	// Advisory is set if the user may well intend the situation, such as a cordoned node.
	Advisory bool `json:"advisory,omitempty"`
	// OfTraffic is set if the finding rests on requests or connections that have failed. Its cause may have been fixed since.
	OfTraffic bool `json:"ofTraffic,omitempty"`
	// OthersServe is set if the finding is about one pod of a Service whose other pods are ready.
	OthersServe bool `json:"othersServe,omitempty"`
	// Output is what a program has printed about the cause, such as a termination message or the output of a probe. It may hold
	// secrets, so a survey, from which alerts are made, keeps it out of Cause. An answer to a user has it there instead.
	Output string `json:"-"`
	// Harm, unless empty, replaces the level that follows from the severity.
	Harm Level `json:"-"`
	// Since is when the problem began, if that is known.
	Since time.Time `json:"-"`
	// App is the ID of the app behind the Service that the finding is about.
	App string `json:"-"`
	// Related is set if a survey lists the same problem for another object.
	Related bool `json:"-"`
	// Unexplained is the evidence in Cause, if a program fails and Holt does not know why. A finding with Suspect may explain it.
	Unexplained string `json:"-"`
	Suspect     bool   `json:"-"`
	// AfterFix is the end of Next that holds whatever the cause is, such as the need to create a Job again.
	AfterFix string `json:"-"`
	// EditsOf has the resources whose edits anywhere in the namespace may be the cause.
	EditsOf []string `json:"-"`
	// OfReach is set if requests or connections do not reach their destination, as happens when its node is lost.
	OfReach bool `json:"-"`
	// OfRelease is set if the finding is about a version that is not running, so it explains no other symptom.
	OfRelease bool `json:"-"`
	// FailingSite is the Ingress or route whose requests fail, as NAMESPACE/KIND/NAME.
	FailingSite string `json:"-"`
	// OfSetup is set for an Event about a pod's volumes or network, which a new pod often gets once before it starts.
	OfSetup bool `json:"-"`
	// Topic is set for the findings of a site itself.
	Topic string `json:"-"`
	// OfPods is set if a Service is correct, and only lacks ready pods.
	OfPods bool `json:"-"`
	// OfRestore is set if the cause is a claim that is being restored from a backup.
	OfRestore bool `json:"-"`
}

// The topics of findings that other code asks for.
const (
	// TopicRoutes is the topic of the findings that come from the translation of an Ingress.
	TopicRoutes = "routes"
	// TopicNodes is the topic of the findings about the nodes that serve a site.
	TopicNodes = "nodes"
	// TopicCertificate is the topic of the findings about the certificates of an Ingress.
	TopicCertificate = "certificate"
)

// Transient reports whether the finding is a warning that resolves by itself.
func (f Finding) Transient() bool { return f.Severity == SeverityWarning && f.ResolvesItself }

// Level returns the harm that the finding does by itself.
func (f Finding) Level() Level {
	switch {
	case f.Harm != "":
		return f.Harm
	case f.Severity == SeverityError:
		return LevelDegraded
	case f.ResolvesItself:
		return LevelProgressing
	}
	return LevelAtRisk
}

// NeedsAttention reports whether the finding is neither advisory nor part of a normal start.
func (f Finding) NeedsAttention() bool { return !f.Advisory && f.Level() != LevelProgressing }

// Reason returns the chain and the cause as one line.
func (f Finding) Reason() string { return Joined(append(slices.Clone(f.Chain), f.Cause)...) }

// Add inserts a finding after the others of its severity. It ignores duplicates, and findings beyond MaxDiagnosisEntries of one
// severity.
func (d *Diagnosis) Add(f Finding) {
	f.Cause = plaintext.ShortLine(f.Cause, MaxDiagnosisText)
	f.Next = plaintext.ShortLine(f.Next, MaxDiagnosisText)
	f.Output = plaintext.ShortLine(f.Output, MaxDiagnosisText)
	sameSeverity := 0
	for _, have := range d.Findings {
		if have.Reason() == f.Reason() {
			return
		}
		if have.Severity == f.Severity {
			sameSeverity++
		}
	}
	if sameSeverity < MaxDiagnosisEntries {
		d.Findings = append(d.Findings, f)
		slices.SortStableFunc(d.Findings, func(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) })
	}
}

// Main returns the finding that stands for the object in a list of problems.
func (d *Diagnosis) Main() (f Finding, found bool) {
	i := slices.IndexFunc(d.Findings, func(f Finding) bool { return !f.Related })
	if i < 0 {
		return f, false
	}
	return d.Findings[i], true
}

// CommandFor returns the finding's command, or else the command that examines the object.
func (d *Diagnosis) CommandFor(f Finding) string {
	return cmp.Or(f.Command, InNamespace("holt why "+d.Object, d.Namespace))
}

// Joined joins the parts that are not empty by colons.
func Joined(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), ": ")
}

// InNamespace appends the namespace to a command, unless it is empty.
func InNamespace(command, namespace string) string {
	if namespace == "" {
		return command
	}
	return command + " -n " + namespace
}
