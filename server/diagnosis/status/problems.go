package status

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/virtualip"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/diagnosis/protection"
)

// stillStarting returns the reason why a server has not caught up yet, or nil. It does not wait.
func stillStarting(raft *consensus.Server) error {
	expired, cancel := context.WithCancel(context.Background())
	cancel()
	return raft.CaughtUp(expired)
}

// startProblems reports a server that has not caught up.
func startProblems(raft *consensus.Server) []holtapi.OwnProblem {
	err := stillStarting(raft)
	if err == nil {
		return nil
	}
	if errors.Is(err, consensus.ErrNoQuorum) { // the full message would send the reader of holt status to holt status
		err = fmt.Errorf("%w: it is waiting for a leader", consensus.ErrCatchingUp)
	}
	return []holtapi.OwnProblem{{Severity: holtapi.SeverityWarning, Reason: "is not serving clients: " + err.Error(), Command: "holt member list"}}
}

// virtualIPProblems reports another machine that answers for the virtual IP while this server holds it.
func virtualIPProblems(holder *virtualip.Address, ip netip.Addr) []holtapi.OwnProblem {
	if holder == nil {
		return nil
	}
	rival := holder.Rival()
	if rival == nil {
		return nil
	}
	return []holtapi.OwnProblem{{Severity: holtapi.SeverityError, Command: "ip address show to " + ip.String(), Reason: fmt.Sprintf(
		"the machine %s also answers for the virtual IP %s: remove the address from that machine, "+
			"or, if it is one of the servers, configure the switches between them to forward EtherType 0x88b5", rival, ip)}}
}

// backupProblems warns if backups are stored elsewhere, but their key is neither exported nor sealed. Only the leader warns
// of the backups of volumes and the files of holt snapshot save, so that the warning appears once.
func backupProblems(v fsm.View, uploads, leads bool) []holtapi.OwnProblem {
	hasVolumeBackups := protection.Read(v).Enabled
	if hasVolumeBackups && !leads {
		return nil
	}

	for i, key := range keyring.Listed(v) {
		where := "backups from \"holt snapshot save\" are encrypted"
		switch {
		case key.IsSafe():
			continue
		case hasVolumeBackups && i == 0:
			where = "no PVC counts as Protected, because the backups are encrypted"
		case uploads && i == 0:
			where = "the copies of the scheduled backups are encrypted"
		case !leads || !key.Saved:
			continue
		}
		return []holtapi.OwnProblem{{Severity: holtapi.SeverityWarning, Command: holtapi.KeyExportCommand(key.ID), Advisory: true,
			Reason: fmt.Sprintf("%s with key %s, which has never been exported: if you lose the servers, you cannot restore these backups", where, key.ID)}}
	}
	return nil
}

// droppedKeyProblems warns if the cluster cannot decrypt this server's latest scheduled backup, on its disk or in the location.
// backups is nil without a schedule.
func droppedKeyProblems(backups *backup.Status, ring encryption.Ring) []holtapi.OwnProblem {
	if backups == nil {
		return nil
	}
	var problems []holtapi.OwnProblem
	for _, store := range []*backup.Status{backups, backups.S3} {
		if store == nil || store.Key == "" || ring.Has(store.Key) {
			continue
		}
		reason := fmt.Sprintf("the latest backup in %s is encrypted with key %s, which the cluster has dropped: "+
			"you can restore it only with an export that has this key, so save a new backup", store.Dir, store.Key)
		problems = append(problems, holtapi.OwnProblem{Severity: holtapi.SeverityWarning, Reason: reason, Command: "holt snapshot save FILE"})
	}
	return problems
}
