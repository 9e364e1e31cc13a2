// Package surge notices when a Service suddenly has far more clients on this node.
//
// The leader reads the open requests and connections of a namespace every 15 seconds, if an autoscaler there needs them. Each
// reading arms the Alarms of the namespace's Services, and an Alarm rings at most once for each reading. So an agent needs to know
// nothing about autoscalers, and sends nothing for a namespace that nobody follows. Whether a surge calls for more pods is for the
// leader to decide.
package surge
