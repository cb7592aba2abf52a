"""A Dask cluster with a local scheduler and rented workers.

    with SubletCluster(2, budget=5) as cluster, cluster.get_client() as client:
        print(client.submit(sum, [1, 2]).result())

Dask unpickles what workers send, so their providers can run code on this host. `Spec.providers` restricts them.
"""

try:
    from ._cluster import SubletCluster
except ModuleNotFoundError as error:
    error.add_note("SubletCluster needs the extra `dask`: install this package as sublet-client[dask]")
    raise

__all__ = ("SubletCluster",)
