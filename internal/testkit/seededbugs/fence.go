package seededbugs

// The mistakes in fencing. The simulator has no nodes, so the partition tests of server/controllers/nodelifecycle find them.
const (
	HalfVouches Bug = 200 + iota
	LossUnconfirmed
	VouchForLost
	OldLossConfirmed
	CountFromLoss
)

// Fencing has these mistakes by name.
var Fencing = map[string]Bug{
	"half-vouches":       HalfVouches,      // a node goes on with half of the voters
	"loss-unconfirmed":   LossUnconfirmed,  // the leader asks no witness
	"vouch-for-lost":     VouchForLost,     // a witness vouches for a node that it has seen lost
	"old-loss-confirmed": OldLossConfirmed, // a witness confirms a loss with an earlier loss in its cache
	"count-from-loss":    CountFromLoss,    // the leader counts from the loss, not from its confirmation
}
