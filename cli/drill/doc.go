// Package drill proves that a backup can be restored, for holt snapshot drill.
//
//	Run -> holt again, in new network, mount and PID namespaces -> Child: servers, restore, read every object -> Report
//
// The network namespace has only a loopback interface, and the servers run no controllers. Their directories are on a tmpfs
// that only the child sees. The child dies with its parent, so the kernel removes everything, also after SIGKILL.
//
// The backups of volumes and images are read outside the namespaces, by server.DataCheck. Report.AddData adds the result.
//
// Any number of drills may run at once, also beside a real server.
package drill
