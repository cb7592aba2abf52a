# `promtool test rules alerts.test.yml`: each alert fires for the node `ill`, and for no node that is well.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: SubletOffline
    interval: 1m
    input_series:
      - { series: 'sublet_chain_head_seen_timestamp_seconds{job="sublet",instance="ill"}', values: 0x60 }
      - { series: 'sublet_chain_head_seen_timestamp_seconds{job="sublet",instance="well"}', values: 0+60x60 }
    alert_rule_test:
      - alertname: SubletOffline
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, job: sublet, instance: ill }
            exp_annotations: { summary: 'no new block for two minutes' }
  - name: SubletRpcAway
    interval: 1m
    input_series:
      - { series: 'sublet_chain_healthy{job="sublet",instance="ill"}', values: 0x60 }
      - { series: 'sublet_chain_healthy{job="sublet",instance="well"}', values: 1x60 }
    alert_rule_test:
      - alertname: SubletRpcAway
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, job: sublet, instance: ill }
            exp_annotations: { summary: 'the RPC does not answer' }
  - name: SubletEventsLate
    interval: 1m
    input_series:
      - { series: 'sublet_chain_head_timestamp_seconds{job="sublet",instance="ill"}', values: 1000x60 }
      - { series: 'sublet_chain_head_timestamp_seconds{job="sublet",instance="well"}', values: 1000x60 }
      - { series: 'sublet_chain_watched_timestamp_seconds{job="sublet",instance="ill"}', values: 600x60 }
      - { series: 'sublet_chain_watched_timestamp_seconds{job="sublet",instance="well"}', values: 990x60 }
    alert_rule_test:
      - alertname: SubletEventsLate
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'events of the chain are processed five minutes late' }
  - name: SubletNoPeers
    interval: 1m
    input_series:
      - { series: 'sublet_peers_subscribed{job="sublet",instance="ill"}', values: 0x60 }
      - { series: 'sublet_peers_subscribed{job="sublet",instance="well"}', values: 3x60 }
    alert_rule_test:
      - alertname: SubletNoPeers
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'no peer follows the same order book' }
  - name: SubletGasLow
    interval: 1m
    input_series:
      - { series: 'sublet_wallet_gas_native{job="sublet",instance="ill"}', values: 0.001x60 }
      - { series: 'sublet_wallet_gas_native{job="sublet",instance="well"}', values: 2x60 }
    alert_rule_test:
      - alertname: SubletGasLow
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'the key that sends transactions has little gas' }
  - name: SubletGasMissing
    interval: 1m
    input_series:
      - { series: 'sublet_transactions_total{job="sublet",instance="ill",call="claim",result="gas_money"}', values: 0+1x60 }
      - { series: 'sublet_transactions_total{job="sublet",instance="well",call="claim",result="gas_money"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletGasMissing
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, job: sublet, instance: ill, call: claim, result: gas_money }
            exp_annotations: { summary: 'a transaction could not be paid for' }
  - name: SubletKeyUsedElsewhere
    interval: 1m
    input_series:
      - { series: 'sublet_transactions_total{job="sublet",instance="ill",call="claim",result="superseded"}', values: 0+1x60 }
      - { series: 'sublet_transactions_total{job="sublet",instance="well",call="claim",result="superseded"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletKeyUsedElsewhere
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, job: sublet, instance: ill, call: claim, result: superseded }
            exp_annotations: { summary: 'another program sends transactions with this node''s key' }
  - name: SubletMachinesDoNotStart
    interval: 1m
    input_series:
      - { series: 'sublet_engine_steps_total{job="sublet",instance="ill",engine="provider",step="provision",result="failed"}', values: 0+1x60 }
      - { series: 'sublet_engine_steps_total{job="sublet",instance="well",engine="provider",step="provision",result="failed"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletMachinesDoNotStart
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, job: sublet, instance: ill, engine: provider, step: provision, result: failed }
            exp_annotations: { summary: 'machines that are paid for do not start' }
  - name: SubletPayNotCollected
    interval: 1m
    input_series:
      - { series: 'sublet_engine_steps_total{job="sublet",instance="ill",engine="provider",step="claim",result="failed"}', values: 0+1x60 }
      - { series: 'sublet_engine_steps_total{job="sublet",instance="well",engine="provider",step="claim",result="failed"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletPayNotCollected
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill, engine: provider, result: failed }
            exp_annotations: { summary: 'pay of leases cannot be collected' }
  - name: SubletBondTooSmall
    interval: 1m
    input_series:
      - { series: 'sublet_asks_total{job="sublet",instance="ill",result="provider_funds"}', values: 0+1x60 }
      - { series: 'sublet_asks_total{job="sublet",instance="well",result="provider_funds"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletBondTooSmall
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill, result: provider_funds }
            exp_annotations: { summary: 'buyers were declined because the free balance does not cover the bond' }
  - name: SubletLeasesLost
    interval: 1m
    input_series:
      - { series: 'sublet_leases_ended_total{job="sublet",instance="ill",role="provider",reason="rejected"}', values: 0+1x60 }
      - { series: 'sublet_leases_ended_total{job="sublet",instance="well",role="provider",reason="rejected"}', values: 0x60 }
      - { series: 'sublet_leases_ended_total{job="sublet",instance="ill",role="provider",reason="finished"}', values: 0+1x60 }
      - { series: 'sublet_leases_ended_total{job="sublet",instance="well",role="provider",reason="finished"}', values: 0+1x60 }
    alert_rule_test:
      - alertname: SubletLeasesLost
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill, role: provider }
            exp_annotations: { summary: 'a lease ended at this provider''s cost' }
  - name: SubletLeaseEnding
    interval: 1m
    input_series:
      - { series: 'sublet_leases_ending{job="sublet",instance="ill"}', values: 1x60 }
      - { series: 'sublet_leases_ending{job="sublet",instance="well"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletLeaseEnding
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: info, job: sublet, instance: ill }
            exp_annotations: { summary: 'the funds of a rented machine end soon' }
  - name: SubletDiskFull
    interval: 1m
    input_series:
      - { series: 'sublet_disk_free_bytes{job="sublet",instance="ill",of="home"}', values: 1x60 }
      - { series: 'sublet_disk_free_bytes{job="sublet",instance="well",of="home"}', values: 50x60 }
      - { series: 'sublet_disk_size_bytes{job="sublet",instance="ill",of="home"}', values: 100x60 }
      - { series: 'sublet_disk_size_bytes{job="sublet",instance="well",of="home"}', values: 100x60 }
    alert_rule_test:
      - alertname: SubletDiskFull
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, job: sublet, instance: ill, of: home }
            exp_annotations: { summary: 'less than a twentieth of a disk is free' }
  - name: SubletGossipLate
    interval: 1m
    input_series:
      - { series: 'sublet_gossip_longest_validation_seconds{job="sublet",instance="ill"}', values: 12x60 }
      - { series: 'sublet_gossip_longest_validation_seconds{job="sublet",instance="well"}', values: 0.1x60 }
      - { series: 'sublet_gossip_history_seconds{job="sublet",instance="ill"}', values: 9x60 }
      - { series: 'sublet_gossip_history_seconds{job="sublet",instance="well"}', values: 9x60 }
    alert_rule_test:
      - alertname: SubletGossipLate
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'orders are judged too late to be forwarded' }
  - name: SubletBookTooSmall
    interval: 1m
    input_series:
      - { series: 'sublet_book_refused_full_total{job="sublet",instance="ill"}', values: 0+1x60 }
      - { series: 'sublet_book_refused_full_total{job="sublet",instance="well"}', values: 0x60 }
      - { series: 'sublet_book_evicted_total{job="sublet",instance="ill",kind="offer"}', values: 0+20x60 }
      - { series: 'sublet_book_evicted_total{job="sublet",instance="well",kind="offer"}', values: 0+1x60 }
      - { series: 'sublet_book_evicted_total{job="sublet",instance="ill",kind="bid"}', values: 0x60 }
      - { series: 'sublet_book_evicted_total{job="sublet",instance="well",kind="bid"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletBookTooSmall
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'the order book is full: raise market.max_orders' }
  - name: SubletOverload
    interval: 1m
    input_series:
      - { series: 'sublet_gossip_orders_total{job="sublet",instance="ill",result="shed"}', values: 0+20x60 }
      - { series: 'sublet_gossip_orders_total{job="sublet",instance="well",result="shed"}', values: 0+1x60 }
      - { series: 'sublet_gossip_orders_total{job="sublet",instance="ill",result="unanswered"}', values: 0x60 }
      - { series: 'sublet_gossip_orders_total{job="sublet",instance="well",result="unanswered"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletOverload
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'gossip is dropped because there is too much' }
  - name: SubletCrowded
    interval: 1m
    input_series:
      - { series: 'sublet_http_connections_dropped_total{job="sublet",instance="ill",listener="metrics"}', values: 0+20x60 }
      - { series: 'sublet_http_connections_dropped_total{job="sublet",instance="well",listener="metrics"}', values: 0x60 }
    alert_rule_test:
      - alertname: SubletCrowded
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill, listener: metrics }
            exp_annotations: { summary: 'somebody opens more HTTP connections than a listener takes' }
  - name: SubletRestarts
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="sublet",instance="ill"}', values: 0+1x60 }
      - { series: 'process_start_time_seconds{job="sublet",instance="well"}', values: 0x60 }
      - { series: 'sublet_build_info{job="sublet",instance="ill",version="1"}', values: 1x60 }
      - { series: 'sublet_build_info{job="sublet",instance="well",version="1"}', values: 1x60 }
    alert_rule_test:
      - alertname: SubletRestarts
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning, job: sublet, instance: ill }
            exp_annotations: { summary: 'the node was started several times within an hour' }
