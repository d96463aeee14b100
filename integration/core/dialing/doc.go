// Package dialing tests internal/multidial, and the clients of Vault and Redis that use it, with
// real sockets and a fake DNS server. Beside multidial's internal tests, these tests would make Go
// compile those clients a second time.
package dialing
