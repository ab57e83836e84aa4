// Package actions tests what must hold for every action of every service but S3. The tests make their requests from the
// API models in the repository, so they cover a new action or service without a change. For EC2 and IAM, the permission
// tests and the long test tier cover all actions; the other tests sample one in twenty.
package actions
