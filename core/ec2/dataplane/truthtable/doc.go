// Package truthtable sends real packets through generated networks, on one host and on three. For each packet, four
// things must agree: a model of AWS's documented rules, where the packet arrives, the flow logs, and the Reachability
// Analyzer. mutants.sh checks that the table notices a fault in each kind of rule. The tests need root.
package truthtable
