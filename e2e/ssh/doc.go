// Package ssh tests holt install --ssh with OpenSSH and real servers and agents.
//
// Each machine is a set of namespaces with its own sshd, private overlays on /etc and /usr/local, and a script in place of
// systemctl. The test is skipped without OpenSSH's server, which make does not install because the package starts a daemon.
package ssh
