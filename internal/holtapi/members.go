package holtapi

// MemberList is the answer to a GET of join.PathMembers.
type MemberList struct {
	// Leader is the leader's name; empty if the asked server knows none.
	Leader  string         `json:"leader"`
	Members []MemberStatus `json:"members"`
}

// MemberStatus is one server.
type MemberStatus struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Address string `json:"address"`
	Role    string `json:"role"` // leader, voter or non-voter
	// Alive means that the member answers the asked server. Otherwise the following fields are zero.
	Alive bool `json:"alive"`
	// LastIndex is the member's last log entry, and AppliedIndex the last entry that it has applied. Lag is how many entries
	// it is behind the most advanced server.
	LastIndex    uint64 `json:"lastIndex"`
	AppliedIndex uint64 `json:"appliedIndex"`
	Lag          uint64 `json:"lag"`
	// Revision and Digest describe the member's state.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Capabilities are its formats and kinds.
	Capabilities *Capabilities `json:"capabilities,omitempty"`
}

// Capabilities lists the formats, kinds and features that a server's build knows.
type Capabilities struct {
	Log      FormatRange `json:"log"`
	Snapshot FormatRange `json:"snapshot"`
	// Resources are the names under which the kinds are stored, sorted.
	Resources []string `json:"resources"`
	// Features names what the build supports apart from formats and kinds.
	Features []string `json:"features,omitempty"`
}

// FormatRange is the range of versions that a server reads.
type FormatRange struct {
	Oldest int `json:"oldest"`
	Newest int `json:"newest"`
}

// TransferRequest is the body of a transfer; an empty To lets the leader choose. Transferred is its answer.
type (
	TransferRequest struct {
		To string `json:"to"`
	}
	Transferred struct {
		Leader string `json:"leader"` // empty if it is not known yet
	}
)
