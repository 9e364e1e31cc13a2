package holtapi

// Explanation is the scheduler's view of a pod, node by node.
type Explanation struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Status summarizes the pod's situation in one sentence.
	Status string `json:"status"`
	// Nodes has a verdict for each node, sorted by name. It is empty for a pod that the scheduler does not consider.
	Nodes []Verdict `json:"nodes,omitempty"`
	// Nearest is the node that comes closest to admitting the pod. Help lists the changes that would make it fit.
	Nearest string   `json:"nearest,omitempty"`
	Help    []string `json:"help,omitempty"`
}

// Verdict lists the reasons that keep a pod off one node.
type Verdict struct {
	Node string `json:"node"`
	// Refusals is empty if the node admits the pod.
	Refusals []Refusal `json:"refusals,omitempty"`
}

// Refusal is one filter that a node fails.
type Refusal struct {
	Rule    string   `json:"rule"`
	Reasons []string `json:"reasons"`
}
