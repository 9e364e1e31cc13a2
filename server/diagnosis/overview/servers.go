package overview

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/holtapi"
)

// maxLag is more entries than a healthy follower is behind under load.
const maxLag = 1000

const upgradeCommand = "holt upgrade --to FILE"

func onMachine(name, unit string) string {
	return fmt.Sprintf("journalctl -u %s   # on %s", unit, name)
}

func checkServers(r *Result, in Input) {
	var voters holtapi.HealthCount
	for _, s := range in.Servers {
		if s.Voter {
			voters.Add(s.Alive)
		}
	}
	noLeader := ""
	if in.Leader == "" {
		noLeader = r.addNoLeader(in, voters).ID
	}
	for _, s := range in.Servers {
		switch object := "server/" + s.Name; {
		case !s.Alive:
			p := r.add(holtapi.SeverityError, "", object, "is not responding to "+in.Server, onMachine(s.Name, "holt@server"))
			p.ID = idOf("", object)
			p.Level = holtapi.LevelDown
			p.Next = "start the machine and its server, and check the server's logs"
			p.CausedBy = noLeader
		case s.Lag > maxLag:
			r.add(holtapi.SeverityWarning, "", object, fmt.Sprintf("is %d entries behind", s.Lag), onMachine(s.Name, "holt@server"))
		case !s.Voter:
			r.add(holtapi.SeverityWarning, "", object, "is not a voter yet", "holt member list")
		}
		for _, p := range s.Problems {
			if p.Severity != holtapi.SeverityError { // a newer server may know more severities
				p.Severity = holtapi.SeverityWarning
			}
			r.add(p.Severity, "", "server/"+s.Name, p.Reason, p.Command).Advisory = p.Advisory
		}
	}
	checkElections(r, in.Servers)
	if versions := holtapi.ServerVersions(in.Servers); len(versions) > 1 {
		r.advise("", "cluster", "the servers run different versions: "+holtapi.Tally(versions), upgradeCommand)
	}
}

func (r *Result) addNoLeader(in Input, voters holtapi.HealthCount) *problem {
	reason := fmt.Sprintf("no leader known to %s, although a majority of voters is reachable; "+
		"either an election is in progress, or the leader is too slow to stay in touch", in.Server)
	command := "holt member list"
	majority := voters.Total/2 + 1
	if voters.Healthy < majority {
		reason = fmt.Sprintf("no leader: %s can reach %d of %d voters, but a quorum needs %d; start or reconnect the others",
			in.Server, voters.Healthy, voters.Total, majority)
		command = "holt server recover --help   # only if their disks are lost"
	}
	p := r.add(holtapi.SeverityError, "", "cluster", reason, command)
	p.ID = idOf("", "cluster")
	p.Level = holtapi.LevelDown
	return p
}

// checkLeader stands in for checkServers in the report of a namespace.
func checkLeader(r *Result, in Input) {
	if in.Leader == "" {
		p := r.add(holtapi.SeverityError, "", "cluster", "has no leader, so nothing can be changed, and this report may be out of date", "holt status   # as an administrator")
		p.Level = holtapi.LevelDown
	}
}

func checkBackups(r *Result, in Input) {
	for _, s := range in.Servers {
		if s.LastBackup.After(r.LastBackup) {
			r.LastBackup = s.LastBackup
		}
		if s.S3Error != "" {
			r.addFailedBackup(s, "the backup could not be copied to its location: "+s.S3Error, "holt snapshot list "+s.S3Folder)
		}
		switch age := in.Now.Sub(s.LastBackup); {
		case s.BackupError != "":
			r.addFailedBackup(s, "the scheduled backup failed: "+s.BackupError, "holt snapshot save FILE")
		case s.BackupSeconds > 0 && !s.LastBackup.IsZero() && age > 2*time.Duration(s.BackupSeconds)*time.Second:
			r.addFailedBackup(s, "the scheduled backup is overdue: the last one is "+duration.HumanDuration(age)+" old", "holt snapshot save FILE")
		}
	}
}

func (r *Result) addFailedBackup(s holtapi.ServerStatus, reason, command string) {
	p := r.add(holtapi.SeverityWarning, "", "server/"+s.Name, reason, command)
	p.Level = holtapi.LevelFailed
	p.Next = "fix the cause on that server, which tries again by itself; until then, save backups by hand"
}

// ServerProblems returns the problems of the servers and their backups. It reads no object.
func ServerProblems(in Input) []holtapi.Problem {
	r := &Result{}
	checkServers(r, in)
	checkBackups(r, in)
	return withoutDetails(r.found)
}

// separately keeps the problems of a check out of Remaining.
func separately(run check) check {
	return func(r *Result, in Input) {
		before := len(r.found)
		run(r, in)
		for i := before; i < len(r.found); i++ {
			r.found[i].separate = true
		}
	}
}
