// Package messaging runs third-party clients against SQS and SNS, and benchmarks queues. It has only tests.
package messaging
