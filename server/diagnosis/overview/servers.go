package overview

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"
)

// maxLag is more entries than a healthy follower is behind under load.
const maxLag = 1000

const upgradeCommand = "holt upgrade --to FILE"

// Server is one member of the Raft group.
type Server struct {
	Name  string `json:"name"`
	Voter bool   `json:"voter"`
	Alive bool   `json:"alive"`
	// Lag counts the entries that the most advanced server has, and this server has not applied.
	Lag uint64 `json:"lag"`
	// Version is empty if the server does not tell it.
	Version string `json:"version,omitempty"`
	// LastBackup and BackupError describe the server's scheduled backups.
	LastBackup  time.Time `json:"lastBackup,omitzero"`
	BackupError string    `json:"backupError,omitempty"`
	// BackupSeconds is their interval. It is zero without a schedule, and if the server does not tell it.
	BackupSeconds int64 `json:"backupSeconds,omitempty"`
	// S3Folder, LastS3Backup and S3Error describe their copies in an S3 store.
	S3Folder     string    `json:"s3Folder,omitempty"`
	LastS3Backup time.Time `json:"lastS3Backup,omitzero"`
	S3Error      string    `json:"s3Error,omitempty"`
	// Elections is zero if the server does not tell it.
	Elections Elections `json:"elections,omitzero"`
	// Problems are what the server reports about itself. Build lists them as server/NAME, with all other problems.
	Problems []OwnProblem `json:"-"`
}

// OwnProblem is a problem that a server has found on itself. The fields are those of Problem.
type OwnProblem struct {
	Severity Severity `json:"severity"`
	Reason   string   `json:"reason"`
	Command  string   `json:"command"`
}

func onMachine(name, unit string) string {
	return fmt.Sprintf("journalctl -u %s   # on %s", unit, name)
}

func checkServers(r *Report, in Input) {
	var voters Count
	for _, s := range in.Servers {
		if s.Voter {
			voters.add(s.Alive)
		}
	}
	if majority := voters.Total/2 + 1; in.Leader == "" && voters.Healthy < majority {
		r.add(Error, "", "cluster", fmt.Sprintf("no leader: %d of %d voters answer %s, and it needs %d; start or reconnect the others",
			voters.Healthy, voters.Total, in.Server, majority), "holt server recover --help   # only if their disks are lost")
	} else if in.Leader == "" {
		r.add(Error, "", "cluster", fmt.Sprintf("no leader known to %s, although a majority answers; "+
			"either an election is under way, or the leader is too slow to stay in touch", in.Server), "holt member list")
	}
	for _, s := range in.Servers {
		switch object := "server/" + s.Name; {
		case !s.Alive:
			r.add(Error, "", object, "does not answer "+in.Server, onMachine(s.Name, "holt@server"))
		case s.Lag > maxLag:
			r.add(Warning, "", object, fmt.Sprintf("is %d entries behind", s.Lag), onMachine(s.Name, "holt@server"))
		case !s.Voter:
			r.add(Warning, "", object, "does not vote yet", "holt member list")
		}
		for _, p := range s.Problems {
			if p.Severity != Error { // a newer server may know more severities
				p.Severity = Warning
			}
			r.add(p.Severity, "", "server/"+s.Name, p.Reason, p.Command)
		}
	}
	checkElections(r, in.Servers)
	if versions := serverVersions(in.Servers); len(versions) > 1 {
		r.add(Warning, "", "cluster", "the servers run different versions: "+tally(versions), upgradeCommand)
	}
}

func serverVersions(servers []Server) map[string]int {
	versions := map[string]int{}
	for _, s := range servers {
		if s.Version != "" {
			versions[s.Version]++
		}
	}
	return versions
}

func checkBackups(r *Report, in Input) {
	for _, s := range in.Servers {
		if s.LastBackup.After(r.LastBackup) {
			r.LastBackup = s.LastBackup
		}
		if s.S3Error != "" {
			r.add(Warning, "", "server/"+s.Name, "the backup to S3 failed: "+s.S3Error, "holt snapshot list "+s.S3Folder)
		}
		switch age := in.Now.Sub(s.LastBackup); {
		case s.BackupError != "":
			r.add(Warning, "", "server/"+s.Name, "the scheduled backup failed: "+s.BackupError, "holt snapshot save FILE")
		case s.BackupSeconds > 0 && !s.LastBackup.IsZero() && age > 2*time.Duration(s.BackupSeconds)*time.Second:
			r.add(Warning, "", "server/"+s.Name, "the scheduled backup is overdue: the last is "+duration.HumanDuration(age)+" old", "holt snapshot save FILE")
		}
	}
}

// ServerProblems returns the problems of the servers and their backups. It reads no object.
func ServerProblems(in Input) []Problem {
	r := &Report{listed: map[Severity]int{}}
	checkServers(r, in)
	checkBackups(r, in)
	return r.Problems
}

// separately keeps the problems of a check out of Remaining.
func separately(check func(*Report, Input)) func(*Report, Input) {
	return func(r *Report, in Input) {
		before := len(r.Problems)
		check(r, in)
		for i := before; i < len(r.Problems); i++ {
			r.Problems[i].separate = true
		}
	}
}
