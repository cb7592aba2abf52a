"""What instances cost, how many an account may have, and spot instances that AWS takes back. Part of strict_ec2.py.

POST /strict/market arranges it, each key by itself:
  - "spot", "on_demand": {"t3.micro": "0.0031"}: dollars an hour. Other types have moto's spot price and no other;
    "gp3" in "on_demand" is a GiB of disk for a month;
  - "quotas": {"L-1216C47A": 5}: vCPUs, 32 where nothing is said;
  - "take_back": "i-…", "within": 2: the instance is marked for termination now, and ends after so many seconds;
  - "age": "i-…", "days": 70: the instance of eu-north-1 was launched so long ago. CloudWatch has no values for a period
    that is too fine for the age of a query's start;
  - "metric": "NetworkOut", "of": "i-…", "value": 1, "hours_ago": 2: what EC2 has reported to CloudWatch in eu-north-1;
  - "notice": true: the metadata service, which every caller has under /latest/, has a spot notice from now on.
"""

import json
import threading
from datetime import timedelta

from moto.cloudwatch import models as metric_models
from moto.core.responses import ActionResult
from moto.core.utils import utcnow
from moto.ec2 import ec2_backends
from moto.ec2.models import instances as market_models
from moto.ec2.responses import spot_instances
from moto.servicequotas import models as quota_models

spot_prices, on_demand_prices, quotas, marked = {}, {"t3.micro": "0.0108", "gp3": "0.0836"}, {}, {}
notices = []
TOKEN, TOKEN_TTL = "strict-token", "X-aws-ec2-metadata-token-ttl-seconds"


def arrange(wish):
    spot_prices.update(wish.get("spot", {}))
    on_demand_prices.update(wish.get("on_demand", {}))
    quotas.update(wish.get("quotas", {}))
    if wish.get("notice"):
        notices.append(json.dumps({"action": "terminate", "time": "2030-01-01T00:02:00Z"}))
    if "age" in wish:
        instance = ec2_backends["123456789012"]["eu-north-1"].get_instance(wish["age"])
        instance.launch_time -= timedelta(days=wish["days"])
    if "metric" in wish:
        datum = {
            "MetricName": wish["metric"],
            "Dimensions": [{"Name": "InstanceId", "Value": wish["of"]}],
            "Value": wish["value"],
            "Timestamp": utcnow() - timedelta(hours=wish["hours_ago"]),
        }
        metric_models.cloudwatch_backends["123456789012"]["eu-north-1"].put_metric_data("AWS/EC2", [datum])
    if "take_back" in wish:
        marked[wish["take_back"]] = True
        timer = threading.Timer(wish["within"], take_back, [wish["take_back"]])
        timer.daemon = True
        timer.start()


def metadata(environ):
    """IMDSv2, as far as spot notices go: status, headers and body."""
    asked = environ["REQUEST_METHOD"], environ["PATH_INFO"]
    if asked == ("PUT", "/latest/api/token"):
        return "200 OK", [(TOKEN_TTL, environ["HTTP_X_AWS_EC2_METADATA_TOKEN_TTL_SECONDS"])], TOKEN
    if environ.get("HTTP_X_AWS_EC2_METADATA_TOKEN") != TOKEN:
        return "401 Unauthorized", [], ""
    if asked == ("GET", "/latest/meta-data/spot/instance-action") and notices:
        return "200 OK", [], notices[0]
    return "404 Not Found", [], ""


def take_back(instance_id):
    marked.pop(instance_id, None)
    for region in ec2_backends["123456789012"].values():
        for reservation in region.reservations.values():
            for instance in reservation.instances:
                if instance.id == instance_id:
                    instance.terminate()
                    instance.state_reason = market_models.StateReason(
                        "Spot instance termination", "Server.SpotInstanceTermination"
                    )


moto_price_history = spot_instances.SpotInstances.describe_spot_price_history


def describe_spot_price_history(self):
    answer = moto_price_history(self)
    for entry in answer.result["SpotPriceHistory"]:
        entry["SpotPrice"] = spot_prices.get(entry["InstanceType"], entry["SpotPrice"])
    return answer


def describe_spot_instance_requests(self):
    codes = self._filters_from_querystring().get("status-code", ["marked-for-termination"])
    known = marked if "marked-for-termination" in codes else {}
    requests = [
        {"InstanceId": instance, "State": "active", "Status": {"Code": "marked-for-termination"}} for instance in known
    ]
    return ActionResult({"SpotInstanceRequests": requests})


spot_instances.SpotInstances.describe_spot_price_history = describe_spot_price_history
spot_instances.SpotInstances.describe_spot_instance_requests = describe_spot_instance_requests

moto_quota = quota_models.ServiceQuotasBackend.get_service_quota


def get_service_quota(self, service_code, quota_code):
    if service_code != "ec2":
        return moto_quota(self, service_code, quota_code)
    return {"ServiceCode": "ec2", "QuotaCode": quota_code, "Value": float(quotas.get(quota_code, 32))}


quota_models.ServiceQuotasBackend.get_service_quota = get_service_quota

moto_metric_data = metric_models.CloudWatchBackend.get_metric_data


def get_metric_data(self, queries, start_time, end_time, scan_by="TimestampAscending"):
    hours = (utcnow() - start_time.replace(tzinfo=None)) / timedelta(hours=1)
    resolution = 3600 if hours > 63 * 24 else 300 if hours > 15 * 24 else 60 if hours > 3 else 1
    too_fine = [query["Id"] for query in queries if int(query.get("MetricStat", {}).get("Period", 0)) % resolution]
    results = moto_metric_data(self, queries, start_time, end_time, scan_by)
    return [result | {"values": [], "timestamps": []} if result["id"] in too_fine else result for result in results]


metric_models.CloudWatchBackend.get_metric_data = get_metric_data


def get_products(body):
    """The Price List API, which moto has not: one product at most, by its type."""
    filters = {entry["Field"]: entry["Value"] for entry in json.loads(body)["Filters"]}
    price = on_demand_prices.get(filters.get("volumeApiName") or filters["instanceType"])
    dimension = {"unit": "Hrs", "pricePerUnit": {"USD": f"{price}00000"}}
    product = {"terms": {"OnDemand": {"term": {"priceDimensions": {"hour": dimension}}}}}
    found = [json.dumps(product)] if price else []
    return json.dumps({"FormatVersion": "aws_v1", "PriceList": found}).encode()


