// Package problem lets the code that finds a problem tell holt why what kind of problem it is, whatever the message says.
//
// A producer attaches a Reason to its error with Wrap or Errorf, and Of reads it back from anywhere in the error's chain.
// Formatting an error with %v or %s drops the Reason, so use %w until the error is reported. It reaches the servers in one
// of two ways:
//
//   - An Event has it in the annotation holt.dev/problem.
//   - A container's waiting state and the ReplicaFailure condition have no field for it, so Tag appends it to the message. Unlike an
//     Event, a status never expires, is not rate limited, and is visible to everyone who can read the object. Only Holt's own
//     messages get a tag.
//
// Messages that Kubernetes defines must stay word for word, so they need no Reason. Where a server produces such a message,
// it shares a constant in this package with holt why.
//
// A Rival is the object that has won a conflict. Within a process it travels in a field. In a condition or a node's report
// it is part of the message, in a fixed form that this package writes and reads.
//
// The values of Reason are on the wire, so they never change. Readers ignore values that they do not know.
package problem
