package metrics

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
)

// Member reports this server's role in the Raft group.
type Member interface {
	Status() consensus.Status
	Members() []consensus.Member
}

// State is a prometheus.Collector for the state machine and the Raft group. It does no work until it is scraped.
type State struct {
	store  *fsm.Store
	kinds  *kinds.Registry
	member Member

	mu       sync.Mutex
	revision uint64         // guarded by mu; that of counts
	counts   map[string]int // guarded by mu; the objects of each stored resource, nil before the first scrape
}

// NewState returns a collector for store and member. k has the kinds of the objects in store.
func NewState(store *fsm.Store, k *kinds.Registry, member Member) *State {
	return &State{store: store, kinds: k, member: member}
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

// The metrics of State.
var (
	raftTerm     = desc("holt_raft_term", "Current Raft term of this server.")
	raftCommit   = desc("holt_raft_commit_index", "Last entry of the log that this server knows to be committed.")
	raftApplied  = desc("holt_raft_applied_index", "Last command of the log that this server has applied.")
	raftLeader   = desc("holt_raft_is_leader", "Whether this server is the Raft leader.")
	raftVoter    = desc("holt_raft_is_voter", "Whether this server votes.")
	raftHas      = desc("holt_raft_has_leader", "Whether this server knows which server is the leader.")
	raftTimeout  = desc("holt_raft_heartbeat_timeout_seconds", "Current heartbeat timeout, which grows after a live leader has been mistaken for dead.")
	raftVoters   = desc("holt_raft_voters", "Number of voting servers, including any that are down.")
	raftWrites   = desc("holt_raft_log_write_mean_seconds", "Mean duration of small Raft log writes over the last minute, including fsync.")
	fsmRevision  = desc("holt_fsm_revision", "The newest resourceVersion, which increases with every change.")
	fsmObjects   = desc("holt_fsm_objects", "Objects of all kinds.")
	fsmBytes     = desc("holt_fsm_object_bytes", "Estimated memory used by all objects.")
	fsmLimit     = desc("holt_fsm_object_limit_bytes", "Value of holt_fsm_object_bytes at which ordinary writes are rejected.")
	fsmEvents    = desc("holt_fsm_events", "Number of changes kept for watches.")
	fsmEventSize = desc("holt_fsm_event_bytes", "Extra memory used to keep past changes for watches.")
	fsmCached    = desc("holt_fsm_encodings", "Objects whose JSON is cached.")
	fsmCacheSize = desc("holt_fsm_encoding_bytes", "Memory used by the cached JSON.")
	objects      = desc("apiserver_storage_objects", "Objects of each resource.", "resource")
	volumes      = desc("holt_volumes", "Number of volumes in the \"sized\" and \"replicated\" storage classes, by health: Healthy, Degraded, Unavailable, Unknown or Restoring.", "health")
	objectsOf    = desc("apiserver_resource_objects", "Objects of each resource.", "group", "resource")
)

// Describe implements prometheus.Collector.
func (s *State) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{raftTerm, raftCommit, raftApplied, raftLeader, raftVoter, raftHas, fsmRevision, fsmObjects,
		fsmBytes, fsmLimit, fsmEvents, fsmEventSize, fsmCached, fsmCacheSize, objects, objectsOf, raftTimeout, raftVoters, raftWrites, volumes, localVolumes, unusedData} {
		to <- d
	}
	describeVolumeBackups(to)
}

// Collect implements prometheus.Collector.
func (s *State) Collect(to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	raft := s.member.Status()
	gauge(raftTerm, float64(raft.Term))
	gauge(raftCommit, float64(raft.CommitIndex))
	gauge(raftApplied, float64(raft.AppliedIndex))
	gauge(raftLeader, truth(raft.Role == "leader"))
	gauge(raftVoter, truth(raft.Voter))
	gauge(raftHas, truth(raft.Leader != ""))
	gauge(raftTimeout, raft.HeartbeatTimeout.Seconds())
	voters := 0.0
	for _, m := range s.member.Members() {
		voters += truth(m.Voter)
	}
	gauge(raftVoters, voters)
	if raft.Syncs.Count > 0 {
		gauge(raftWrites, raft.Syncs.Mean.Seconds())
	}
	st := s.store.Stats()
	gauge(fsmRevision, float64(st.Revision))
	gauge(fsmObjects, float64(st.Objects))
	gauge(fsmBytes, float64(st.ObjectBytes))
	gauge(fsmLimit, float64(st.LimitBytes))
	gauge(fsmEvents, float64(st.Events))
	gauge(fsmEventSize, float64(st.EventBytes))
	gauge(fsmCached, float64(st.Encodings))
	gauge(fsmCacheSize, float64(st.EncodingBytes))
	collectVolumes(s.store.View(), to)
	collectVolumeBackups(s.store.View(), time.Now(), to)
	counts := s.count()
	for _, k := range slices.Concat(s.kinds.All(), s.kinds.Custom().All()) {
		if k.Custom != nil && s.kinds.ByStore(k.GroupResource().String()) != nil {
			continue // the built-in kind has the name
		}
		n := float64(counts[k.StoredAs()])
		gauge(objects, n, k.GroupResource().String())
		gauge(objectsOf, n, k.GVK.Group, k.Resource)
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// count returns the number of objects of each resource. It walks all objects, but only if the store has changed.
func (s *State) count() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.store.View()
	if s.counts == nil || s.revision != v.Revision() {
		s.counts = map[string]int{}
		s.revision = v.Revision()
		for o := range v.All() {
			s.counts[o.Resource]++
		}
	}
	return s.counts
}
