// Command toolbox is a small static binary that replaces common shell tools in tests and in the documentation:
//
//	toolbox sleep [SECONDS]                   sleep, forever by default; exit with code 0 on SIGTERM
//	toolbox wget [-n N] [-interval D] URL     fetch and print the URL N times, each time over a new connection
//	toolbox nslookup NAME                     print a name's addresses, or its SRV records if it starts with _
//	toolbox exit N                            exit with code N
//	toolbox end PID                           send SIGTERM to a process
//	toolbox hog MB                            hold MB megabytes of memory until SIGTERM
//	toolbox tick [INTERVAL]                   print the nanoseconds since boot at each interval
//	toolbox write FILE TEXT                   write the text to a file
//	toolbox say MB RATE                       print MB megabytes of numbered lines, at RATE megabytes per second
//	toolbox echo PORT                         run a TCP echo server
//	toolbox fill FILE MB                      write a file of MB megabytes, and wait for SIGTERM
//	toolbox env | cat FILE | id               like the Unix commands
//
// It exits with code 1 if the command fails, and with code 2 if the arguments are invalid.
package main
