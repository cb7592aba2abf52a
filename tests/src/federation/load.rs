//! A machine that is as hard to move as one of its size gets: memory and disk are full of what cannot be left out, and it writes
//! to both all the time.

use std::time::Instant;

use anyhow::{Context as _, ensure};

use super::machine::Machine;

/// 144 of its 256 MiB hold random bytes, and the kernel and its cache of the disk have the rest; the disk is full but for 16 MiB.
const FILL: &str = "mount -o remount,size=200m /tmp && head -c 16777216 /dev/urandom >/tmp/seed && \
                    for n in $(seq 8); do cat /tmp/seed; done >/tmp/fill && cp /tmp/seed /data/spare && \
                    { n=0; while dd if=/tmp/seed of=/data/fill bs=1M seek=$((n*16)) oflag=direct 2>/dev/null; do n=$((n+1)); done; rm /data/spare; sync; }";
/// Writes its memory anew, piece by piece and round and round, and the number of each piece to its disk.
const WORK: &str = "echo 'n=0; while :; do \
                    dd if=/tmp/seed of=/tmp/fill bs=4M count=1 skip=$((n%4)) seek=$((n%32)) conv=notrunc 2>/dev/null; \
                    n=$((n+1)); echo $n; usleep 100000; done' >/tmp/work; \
                    sh /tmp/work >/data/count 2>/dev/null </dev/null & echo $! >/tmp/worker";
const PIECE_MIB: u64 = 4;
/// The last number; words where one does not follow the one before.
const COUNTED: &str = "awk '$1 != NR { print \"wrong at \" NR; exit }' /data/count; tail -n 1 /data/count";
/// Read from the disk, not from its cache.
const SUMS: &str = "sync; echo 3 >/proc/sys/vm/drop_caches; md5sum /tmp/fill /data/fill";

/// What a machine was filled with.
pub(super) struct Load {
    sums: String,
    since: Instant,
    /// Of its disk.
    pub(super) disk_mib: u64,
}

impl Load {
    pub(super) async fn begin(machine: &Machine) -> anyhow::Result<Self> {
        machine.run(FILL).await?;
        let disk_mib = machine.run("stat -c %s /data/fill").await?.parse::<u64>()? >> 20;
        let sums = machine.run(SUMS).await?;
        machine.run(WORK).await?;
        Ok(Self { sums, since: Instant::now(), disk_mib })
    }

    /// Stops the work, and sees that nothing was lost or repeated. Gives how many MiB of memory it has written a second.
    pub(super) async fn end(self, machine: &Machine) -> anyhow::Result<u64> {
        machine.run("kill $(cat /tmp/worker)").await?;
        let seconds = self.since.elapsed().as_secs().max(1);
        let counted = machine.run(COUNTED).await?;
        let pieces: u64 = counted.parse().with_context(|| format!("the machine's count: {counted}"))?;
        let sums = machine.run(SUMS).await?;
        ensure!(
            sums == self.sums,
            "memory or disk have changed on the way: {sums}, and {} before",
            self.sums
        );
        Ok(pieces * PIECE_MIB / seconds)
    }
}
