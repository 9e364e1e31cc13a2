// Package surge notices when a Service suddenly has far more clients on this node.
//
// The leader reads the open requests and connections of a namespace every 15 seconds, if an autoscaler there needs them. Each
// reading arms the Alarms of the namespace's Services, and an Alarm rings at most once for each reading. A proxy also arms the
// Alarm of a Service that is new to it, so that it misses no surge before the first reading. So an agent needs to know nothing about
// autoscalers, and sends at most one notice for a Service that nobody follows. Whether a surge calls for more pods is for the leader
// to decide.
package surge
