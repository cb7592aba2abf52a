// Every text of the console, in one file for each area. No two files may use the same top-level key.

import { deployments } from './deployments';
import { launch } from './launch';
import { machine } from './machine';
import { market } from './market';
import { money } from './money';
import { node } from './node';
import { overview } from './overview';
import { provider } from './provider';
import { reservations } from './reservations';
import { shell } from './shell';
import { workloads } from './workloads';

export const t = { ...shell, ...launch, ...machine, ...overview, ...market, ...workloads, ...deployments, ...money, ...provider, ...reservations, ...node };
