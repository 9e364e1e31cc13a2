// Package recorder writes a node's Events. A repeated event raises the count of its Event instead of creating a new one.
//
// The first occurrence is written at once. Repetitions are gathered for a delay that doubles from a second to five
// minutes, so a failing probe costs few writes. Many different messages with one object and reason share one Event.
//
// Events outlast an outage of the servers of up to an hour, because those are the events that explain the most afterwards.
//
// Memory is bounded, and events are dropped when the queue is full. Record is safe for concurrent use and never blocks.
package recorder
