//! Tasks in containers.

use super::passed;
use crate::{containers::market::Market, machines::is_host};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_run_in_an_image_of_a_private_registry() {
    if !is_host("jobs::containers::tasks_run_in_an_image_of_a_private_registry") {
        return;
    }
    let market = Market::start(&["ada"]).await;
    market.write("program", "#!/bin/sh\n[ $3 != hangs ] || sleep 1000\n! touch $1 && ! ls /tmp/mark && touch /tmp/mark && echo $(cat $1) $(id -un) $WORD >$2\n");
    market.shell("mkdir in; echo the largest >in/hangs; echo one >in/a.txt; echo two >in/b.txt; chmod 600 in/*; chmod 700 program");
    market.shell(
        "sublet job run -dy --name words --image $R/postgres:1 --each 'in/*' --share program -e WORD=hi -m 64MiB --budget 10 \
         --timeout 60s --retries 0 -- {shared}/program {in} {out}.txt {name}",
    );
    let ended = market.try_shell("sublet job wait words");
    assert!(ended.code == Some(1) && ended.stdout.contains("hangs: it ran longer than --timeout"));
    assert_eq!(
        market.shell("sublet job logs words >&2; cat words/{a,b}.txt"),
        "one postgres hi\ntwo postgres hi"
    );
    market.finish().await;
    passed("each task gets a new container of a private image, as its user, and one that hangs is ended");
}
