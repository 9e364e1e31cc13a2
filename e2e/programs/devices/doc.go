// Command devices is a device plug-in, a DRA driver and a client of PodResources, on the gRPC library and Kubernetes' generated
// messages. TestDevices runs it in pods, to check the agent's own messages against these.
//
//	devices serve      runs the plug-in and the driver; SIGUSR1 makes all devices unhealthy
//	devices sicken     sends that signal, from inside the same container
//	devices resources  prints what PodResources answers
//	devices look       prints what its container was given, and waits
package main
