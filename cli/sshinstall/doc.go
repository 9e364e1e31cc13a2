// Package sshinstall installs Holt on several machines from a laptop, through the user's own ssh program.
//
// The laptop opens one SSH connection to each machine. A fixed shell script receives the Linux binary and runs it as
// holt install session, which answers requests in JSON until its input is closed. Run is the laptop's side, and Serve is the
// machine's side.
//
// Invariants:
//   - The remote command is a constant. Flags, tokens and credentials travel in the connection's input and output, and no shell
//     reads them.
//   - The laptop keeps no state. Every run derives its plan from what the machines report, so any run can be interrupted.
//   - The laptop builds the entries of its kubeconfig itself. It takes only the CA, the certificate and the key from the server's.
//   - A cluster is created only if none of the machines has a configuration or an identity.
//   - A machine that has joined keeps its binary and its settings.
//   - An address is proposed as a server's cluster address only after the other servers have reached that very machine there.
//   - Until the user agrees, a machine only gets a temporary copy of the binary, and listens for probes on one port.
//
// A session handles one request at a time. Different sessions may be used concurrently.
package sshinstall
