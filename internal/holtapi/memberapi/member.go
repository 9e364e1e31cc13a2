package memberapi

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
	// Capabilities are its formats and kinds. A server of release v0.1.0 does not report them.
	Capabilities *Capabilities `json:"capabilities,omitempty"`
}

// Capabilities lists the formats, kinds and features that a server's build knows.
type Capabilities struct {
	Log      Format `json:"log"`
	Snapshot Format `json:"snapshot"`
	// Resources are the names under which the kinds are stored, sorted.
	Resources []string `json:"resources"`
	// Features is empty for the releases v0.1.0 and v0.2.0.
	Features []string `json:"features,omitempty"`
}

// Format is the range of versions that a server reads.
type Format struct {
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
