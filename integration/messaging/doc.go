// Package messaging runs foreign clients against SQS and SNS, and measures queues. It has only tests.
package messaging
