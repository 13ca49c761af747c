// Package testhost creates Linux hosts for tests. Each has its own network namespace, Docker Engine and address on a
// shared network. So tests never touch the user's engine, can run in parallel, and may stop, kill or freeze what they
// use.
//
// A test that acts on hosts from outside creates one or more. They can reach each other and the test process:
//
//	host := testhost.New(t)                       // one host
//	network := testhost.NewNetwork(t)             // several
//	a, b := network.Host(t), network.Host(t)
//	a.BusyboxImage(t, "busybox:1")                // images need no registry
//	a.Command(t.Context(), "/path/to/mainstay", "agent", "--docker-host", a.DockerHost())
//
// A test whose own code must run on the host, for example because it uses netlink, moves the whole test process into a
// fresh network namespace and starts an engine there:
//
//	func TestMain(m *testing.M) { testhost.Main(m) }
//	func TestX(t *testing.T)    { host := testhost.Local(t) … }
//
// Hosts run the current Docker Engine, which hack/current-engine.sh unpacks, with containerd's image store and Compose
// 2. With MAINSTAY_TEST_ENGINE=installed, they run the machine's own programs.
//
// NewDisk creates a disk that can lose power. KeepBusy loads all cores. A Provider creates hosts for node pools.
//
// Everything is removed when the test ends. If a test process was killed, the next test that creates a host finds the
// leftovers by their names (mst0, mst1, …) and recorded owner, and removes them. If a required program is missing, the
// test fails and says what to install; no test is ever skipped. Start at New.
package testhost
